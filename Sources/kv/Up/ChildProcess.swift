import FoundationEssentials
import Glibc
import KVProtocols
import KVServer
import KVSystem
import Subprocess
import Synchronization
import SystemPackage

/// A child process, typically another instance of this binary. It outlives the task that starts it.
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
        /// The system could not start or observe the process.
        case failure(String)

        init(_ status: TerminationStatus) {
            switch status {
            case .exited(let status): self = .status(status)
            case .signaled(let signal): self = .signal(signal)
            }
        }

        var description: String {
            switch self {
            case .status(let status): "exited with status \(status)"
            case .signal(let signal): "was killed by signal \(signal) (\(String(cString: strsignal(signal))))"
            case .failure(let reason): "could not be run (\(reason))"
            }
        }
    }

    private final class State: Sendable {
        /// The process while it runs, and the signals that were requested before it started.
        let control = Mutex<(process: Process?, pendingSignals: [Int32])>((nil, []))
        let termination = Mutex<Termination?>(nil)
    }

    private typealias Process = Execution<CustomWriteInput, SequenceOutput, CombinedErrorOutput>

    /// The maximum length of a line. Longer lines are delivered in pieces.
    private static let maximumLineLength = 64 << 10

    private let state = State()
    private let task: Task<Termination, Never>

    /// Starts `executable` with `arguments`. A failure to start is reported as the child's termination.
    /// - Parameters:
    ///   - inheritsSettings: whether the child gets the environment variables that start with `KV_`.
    ///   - onStart: called with the process ID.
    ///   - onLine: called in order with every line of the child's standard error and output. It may block.
    init(
        executable: String, arguments: [String], inheritsSettings: Bool = true,
        onStart: @escaping @Sendable (pid_t) -> Void = { _ in }, onLine: @escaping @Sendable (Substring) -> Void
    ) {
        let hidden = ProcessInfo.processInfo.environment.keys.filter { !inheritsSettings && $0.hasPrefix("KV_") }
        let environment = Environment.inherit.updating(
            Dictionary(uniqueKeysWithValues: hidden.map { (Environment.Key(stringLiteral: $0), nil) }))
        task = Task(executorPreference: BlockingExecutor()) { [state] in
            var options = PlatformOptions()
            options.processGroupID = 0
            let termination: Termination
            do {
                let result = try await Subprocess.run(
                    .path(FilePath(executable)), arguments: Arguments(arguments),
                    environment: environment,
                    platformOptions: options, input: .inputWriter, output: .sequence, error: .combinedWithOutput
                ) { process in
                    state.control.locked { control in
                        control.process = process
                        for signal in control.pendingSignals { kill(process.processIdentifier.value, signal) }
                    }
                    // The process is reaped after this closure, and its ID may then be reused.
                    defer { state.control.locked { $0.process = nil } }
                    onStart(process.processIdentifier.value)
                    try await Self.readLines(process.standardOutput, onLine)
                }
                termination = Termination(result.terminationStatus)
            } catch {
                termination = .failure("\(error)")
            }
            state.termination.locked { $0 = termination }
            return termination
        }
    }

    /// How the process exited. Waits until it has exited.
    var termination: Termination { get async { await task.value } }

    /// How the process exited; `nil` until it has exited and all its output was delivered.
    var terminationIfExited: Termination? { state.termination.locked { $0 } }

    /// Requests a clean shutdown by closing the child's standard input and sending SIGTERM. Safe to call repeatedly, or
    /// after the process has exited.
    func closeInputAndTerminate() async {
        // The signal stops the child even if closing the pipe fails.
        try? await state.control.locked { $0.process }?.standardInputWriter.finish()
        send(SIGTERM)
    }

    /// Sends a signal, unless the process has exited. Standard input stays open.
    func send(_ signal: Int32) {
        state.control.locked { control in
            guard let process = control.process else { return control.pendingSignals.append(signal) }
            kill(process.processIdentifier.value, signal)
        }
    }

    /// The library's own line splitter fails on a long line or on invalid UTF-8, which would stop the child.
    private static func readLines(_ output: SubprocessOutputSequence, _ onLine: (Substring) -> Void) async throws {
        var pending: [UInt8] = []
        for try await buffer in output {
            for byte in buffer.withUnsafeBytes({ [UInt8]($0) }) {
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
