import FoundationEssentials
import Glibc
import KVProtocols
import KVServer
import KVSystem
import Synchronization

/// A child process, typically another instance of this binary.
///
/// The child's standard input is a pipe whose other end only the parent holds. No matter how the parent exits, the
/// child sees end of file. A child that was started with `--stop-on-end-of-input` then stops cleanly, and one started
/// with `ParentWatch.flag` exits abruptly. The child has its own process group, so that Ctrl-C in the terminal reaches
/// only the parent, which then stops its children in order.
final class ChildProcess: Sendable {
    /// How a process exited.
    enum Termination: Hashable, Sendable, CustomStringConvertible {
        case status(Int32)
        case signal(Int32)

        var description: String {
            switch self {
            case .status(let status): "exited with status \(status)"
            case .signal(let signal): "was killed by signal \(signal) (\(String(cString: strsignal(signal))))"
            }
        }
    }

    private struct State {
        /// The PID; `nil` once the process has been reaped, because the PID may then be reused.
        var unreapedID: pid_t?
        var inputDescriptor: Int32
        var termination: Termination?
        var waiters: [CheckedContinuation<Termination, Never>] = []
    }

    let processID: pid_t
    private let state: Mutex<State>

    /// Starts `executable` with `arguments`.
    /// - Parameter onLine: called in order, on a dedicated thread, with every line of the child's standard error and
    ///   output.
    /// - Throws: `CommandFailure` if the system cannot create a process, thread or pipe.
    init(
        executable: String, arguments: [String], environment: [String: String] = ProcessInfo.processInfo.environment,
        onLine: @escaping @Sendable (Substring) -> Void
    ) throws(CommandFailure) {
        let spawned: SpawnedProcess
        do {
            spawned = try SpawnedProcess(executable, arguments, environment: environment)
        } catch {
            throw CommandFailure(.error, error.message)
        }
        let output = spawned.output
        processID = spawned.id
        state = Mutex(State(unreapedID: spawned.id, inputDescriptor: spawned.input))
        do {
            try WorkerThread.detach("kv-child") { [self] in
                ChildProcess.readLines(output, onLine)
                close(output)
                reap()
            }
        } catch {
            // Without a thread, the child's output would not be read and its exit would not be noticed.
            forceKill()
            close(output)
            reap()
            throw CommandFailure(.error, error.message)
        }
    }

    /// How the process exited. Waits until it has exited.
    var termination: Termination {
        get async {
            await withCheckedContinuation { continuation in
                let termination = state.locked { state in
                    if state.termination == nil { state.waiters.append(continuation) }
                    return state.termination
                }
                if let termination { continuation.resume(returning: termination) }
            }
        }
    }

    /// How the process exited; `nil` until it has exited and all its output was delivered.
    var terminationIfExited: Termination? { state.locked { $0.termination } }

    /// Requests a clean shutdown by closing the child's standard input and sending SIGTERM. Safe to call repeatedly, or
    /// after the process has exited.
    func closeInputAndTerminate() {
        state.locked { state in
            if state.inputDescriptor >= 0 { close(state.inputDescriptor) }
            state.inputDescriptor = -1
            if let process = state.unreapedID { _ = kill(process, SIGTERM) }
        }
    }

    /// Sends SIGTERM but keeps standard input open, because a child that was started with `ParentWatch.flag` exits
    /// abruptly when its input closes.
    func terminate() { send(SIGTERM) }

    /// Sends SIGKILL.
    func forceKill() { send(SIGKILL) }

    private func send(_ signal: Int32) {
        state.locked { state in
            if let process = state.unreapedID { _ = kill(process, signal) }
        }
    }

    private func reap() {
        var information = siginfo_t()
        while waitid(P_PID, id_t(processID), &information, WEXITED | WNOWAIT) != 0, errno == EINTR {}
        let (termination, waiters) = state.locked { state in
            var status: Int32 = 0
            _ = waitpid(processID, &status, 0)
            let signal = status & 0x7F
            let termination = signal == 0 ? Termination.status(status >> 8 & 0xFF) : .signal(signal)
            state.unreapedID = nil
            if state.inputDescriptor >= 0 { close(state.inputDescriptor) }
            state.inputDescriptor = -1
            state.termination = termination
            defer { state.waiters = [] }
            return (termination, state.waiters)
        }
        for continuation in waiters { continuation.resume(returning: termination) }
    }
}

// MARK: Output

extension ChildProcess {
    /// The maximum length of a line. Longer lines are delivered in pieces.
    private static let maximumLineLength = 64 << 10

    private static func readLines(_ descriptor: Int32, _ onLine: (Substring) -> Void) {
        var pending: [UInt8] = []
        var chunk = [UInt8](repeating: 0, count: 16 << 10)
        while true {
            let count = read(descriptor, &chunk, chunk.count)
            if count < 0, errno == EINTR { continue }
            guard count > 0 else { break }
            for byte in chunk[..<count] {
                if byte != UInt8(ascii: "\n") { pending.append(byte) }
                if byte == UInt8(ascii: "\n") || pending.count >= maximumLineLength {
                    onLine(Substring(decoding: pending, as: UTF8.self))
                    pending.removeAll(keepingCapacity: true)
                }
            }
        }
        if !pending.isEmpty { onLine(Substring(decoding: pending, as: UTF8.self)) }
    }
}
