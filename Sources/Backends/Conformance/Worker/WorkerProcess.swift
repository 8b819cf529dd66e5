import Glibc
import Synchronization

/// A worker's exit status.
struct WorkerExit: CustomStringConvertible {
    let status: Int32

    var isSuccess: Bool { status == 0 }
    var timedOut: Bool { status & 0x7F == SIGALRM }

    var description: String {
        let signal = status & 0x7F
        if timedOut { return "it timed out and was killed" }
        if signal != 0 { return "it was terminated by signal \(signal) (\(String(cString: strsignal(signal))))" }
        return "it exited with code \(status >> 8 & 0xFF)"
    }
}

/// A child process that runs a `WorkerJob`, as seen from the suite. The worker does not begin the job until `startJob`
/// is called. It writes marks (progress messages) to descriptor 3: one before each step, and one with the step's
/// result.
final class WorkerProcess {
    static let markDescriptor: Int32 = 3

    /// The lock that is held while a process is spawned, so that `waitForSpawningWorkers` can wait for the spawn. Until
    /// the child starts its executable, it has duplicates of all of this process's descriptors. The child therefore
    /// still holds the file locks of any stores that this process closes during that time.
    fileprivate static let spawnLock = Mutex<Void>(())

    let processID: pid_t
    private let startSocket: Int32
    private let marksPath: String
    private let errorsPath: String

    /// Spawns the worker, and waits until it has started.
    /// - Parameter outputPathPrefix: a base path, to which ".marks" and ".errors" are appended for the worker's output
    ///   files.
    init(_ worker: ConformanceWorker, _ job: WorkerJob, outputPathPrefix: String) throws {
        marksPath = outputPathPrefix + ".marks"
        errorsPath = outputPathPrefix + ".errors"
        var sockets: [Int32] = [-1, -1]
        guard socketpair(AF_UNIX, WorkerProcess.streamSocketType, 0, &sockets) == 0 else {
            throw ConformanceFailure("cannot create a socket pair: \(String(cString: strerror(errno)))")
        }
        for socket in sockets { _ = fcntl(socket, F_SETFD, FD_CLOEXEC) }
        var actions = posix_spawn_file_actions_t()
        posix_spawn_file_actions_init(&actions)
        defer { posix_spawn_file_actions_destroy(&actions) }
        posix_spawn_file_actions_adddup2(&actions, sockets[0], 0)
        posix_spawn_file_actions_addopen(&actions, 1, "/dev/null", O_WRONLY, 0)
        posix_spawn_file_actions_addopen(&actions, 2, errorsPath, O_WRONLY | O_CREAT | O_TRUNC, 0o600)
        posix_spawn_file_actions_addopen(
            &actions, WorkerProcess.markDescriptor, marksPath, O_WRONLY | O_CREAT | O_TRUNC | O_APPEND, 0o600)
        let argv = [worker.executable] + worker.arguments + job.arguments
        var pointers: [UnsafeMutablePointer<CChar>?] = argv.map { strdup($0) } + [nil]
        defer { for pointer in pointers { free(pointer) } }
        var pid: pid_t = 0
        var hasStarted = true
        let code = WorkerProcess.spawnLock.withLock { _ in
            let code = posix_spawn(&pid, worker.executable, &actions, nil, &pointers, environ)
            close(sockets[0])
            if code == 0 { hasStarted = WorkerProcess.awaitStartup(sockets[1], seconds: worker.startTimeoutSeconds) }
            if !hasStarted { WorkerProcess.kill(pid) }
            return code
        }
        guard code == 0 else {
            close(sockets[1])
            throw ConformanceFailure(
                "cannot start the worker \(worker.executable): \(String(cString: strerror(code)))")
        }
        guard hasStarted else {
            close(sockets[1])
            throw ConformanceFailure(
                """
                the worker \(worker.executable) exited immediately or did not start within \
                \(worker.startTimeoutSeconds) s; its main function must first call ConformanceWorker.runIfAsked with \
                the command-line arguments
                """)
        }
        processID = pid
        startSocket = sockets[1]
    }

    /// Waits for the byte that the worker sends when it has started. The return of `posix_spawn` is not enough, because
    /// the worker may then still have duplicates of this process's descriptors.
    /// - Returns: whether the byte arrived before the timeout and before the worker exited.
    private static func awaitStartup(_ startSocket: Int32, seconds: Int32) -> Bool {
        let deadline = ContinuousClock.now + .seconds(Int64(seconds))
        var pollRequest = pollfd(fd: startSocket, events: Int16(POLLIN), revents: 0)
        var readyCount: Int32
        repeat {
            let remaining = (deadline - ContinuousClock.now).components
            readyCount = poll(
                &pollRequest, 1, max(0, Int32(remaining.seconds * 1000 + remaining.attoseconds / 1_000_000_000_000_000))
            )
        } while readyCount < 0 && errno == EINTR
        var byte: UInt8 = 0
        var count = 0
        if readyCount > 0 { repeat { count = read(startSocket, &byte, 1) } while count < 0 && errno == EINTR }
        return count == 1
    }

    deinit {
        close(startSocket)
        unlink(marksPath)
        unlink(errorsPath)
    }

    private static let streamSocketType = Int32(SOCK_STREAM.rawValue)

    /// Lets the worker begin its job.
    func startJob() {
        var byte: UInt8 = 1
        // Ignore errors: if the worker has already exited, the code that waits for the worker detects the exit.
        _ = send(startSocket, &byte, 1, Int32(MSG_NOSIGNAL))
    }

    func kill() { WorkerProcess.kill(processID) }

    func wait() -> WorkerExit { WorkerProcess.wait(processID) }

    private static func kill(_ process: pid_t) {
        _ = Glibc.kill(process, SIGKILL)
        _ = wait(process)
    }

    @discardableResult
    private static func wait(_ process: pid_t) -> WorkerExit {
        var status: Int32 = 0
        while waitpid(process, &status, 0) < 0, errno == EINTR {}
        return WorkerExit(status: status)
    }

    /// The marks written so far.
    var writtenMarks: [String] {
        FileTree.content(marksPath).split(separator: UInt8(ascii: "\n")).map { String(decoding: $0, as: UTF8.self) }
    }

    /// The last lines of the worker's standard error, such as the message of a trap, formatted as a suffix for a
    /// failure message. Empty if the worker printed nothing.
    var errorOutputSuffix: String {
        let text = String(decoding: FileTree.content(errorsPath).suffix(600), as: UTF8.self)
        return text.isEmpty ? "" : "; its output: \(text.split(separator: "\n").suffix(4).joined(separator: " / "))"
    }
}

extension ConformanceWorker {
    /// Waits until any worker that is being spawned has started. Afterwards, no worker still holds the file lock of a
    /// store that was closed before this call.
    package static func waitForSpawningWorkers() { WorkerProcess.spawnLock.withLock { _ in } }
}
