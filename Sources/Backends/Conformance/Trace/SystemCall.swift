import CTrace

/// The system calls that concern files. All other calls are `other`.
enum CallKind: Int32 {
    case other = 0
    case open, openat, openat2, creat
    case write, pwrite, writev, pwritev, pwritev2
    case read, pread, readv, preadv, getdents
    case truncate, ftruncate, fallocate
    case fsync, fdatasync, syncfs, sync
    case rename, renameat, renameat2
    case unlink, unlinkat, rmdir, mkdir, mkdirat
    case link, linkat, symlink, symlinkat
    case setxattr, fsetxattr, removexattr, fremovexattr
    case copyFileRange, sendfile, splice, mmap, ioctl
    case ioUringSetup, ioSetup
}

/// A system call of a traced thread.
struct SystemCall {
    let thread: pid_t
    let kind: CallKind
    let arguments: [UInt64]

    /// The argument at `index` as a 32-bit integer, such as a file descriptor or flags.
    func int32Argument(_ index: Int) -> Int32 { Int32(truncatingIfNeeded: arguments[index]) }
    func intArgument(_ index: Int) -> Int { Int(truncatingIfNeeded: arguments[index]) }
}

/// An observer's decision about a system call that is about to run.
enum Intervention: Equatable {
    case none
    /// The call is skipped, and returns this `errno`.
    case fail(Int32)
    /// The call is executed, but returns this `errno`.
    case failAfterCall(Int32)
    /// The call writes at most this number of bytes.
    case shorten(Int)
    /// The process is killed before the call (`kill`), or right after it (`killAfterCall`).
    case kill, killAfterCall
    /// The thread is paused before the call, until `TraceObserver.isPausing` is `false`.
    case pause
}

/// Observes the system calls of a traced process. Called on the tracer's thread.
protocol TraceObserver: AnyObject {
    func willEnter(_ call: SystemCall) -> Intervention
    /// Called when a system call returns.
    /// - Parameter result: the kernel's return value, which is a negated `errno` on failure.
    func didLeave(_ call: SystemCall, result: Int64)
    /// Whether the threads that `Intervention.pause` has paused must stay paused. Queried after each call.
    var isPausing: Bool { get }
}

extension TraceObserver {
    var isPausing: Bool { false }
}
