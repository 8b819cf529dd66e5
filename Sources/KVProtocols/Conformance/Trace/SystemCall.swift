import CTrace

/// The effect of a system call on files; all calls without one are `other`.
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

    func descriptor(_ index: Int) -> Int32 { Int32(truncatingIfNeeded: arguments[index]) }
    func integer(_ index: Int) -> Int { Int(truncatingIfNeeded: arguments[index]) }
}

/// The outcome that an observer chooses for a system call that begins.
enum Intervention: Equatable {
    case none
    /// The call is not executed and returns this error number.
    case fail(Int32)
    /// The call is executed and returns this error number.
    case failBehind(Int32)
    /// The call writes at most this number of bytes.
    case shorten(Int)
    /// The whole process ends before the call, or right after it.
    case kill, killBehind
    /// The thread stops until no thread is held any more.
    case hold
}

/// Observes the system calls of a traced process. Called on the tracer's thread.
protocol TraceObserver: AnyObject {
    func willEnter(_ call: SystemCall) -> Intervention
    /// - Parameter result: as the kernel returned it, with negative error numbers.
    func didLeave(_ call: SystemCall, result: Int64)
    /// Whether held threads stay stopped; queried after each call.
    var holds: Bool { get }
}

extension TraceObserver {
    var holds: Bool { false }
}
