import CWatchdog
import Glibc
import KVProtocols
import KVServer
import KVSystem
import Subprocess
import Synchronization
import SystemPackage

/// The shell command of `kv watch --exec`. It receives keys and values in environment variables and on standard input,
/// never as part of the script. It shares kv's output and process group, so Ctrl-C reaches it. This class takes over
/// the signal handling of the `kv` process, so that a signal ends a running command too.
final class EventCommand: Sendable {
    private struct State {
        var isRunning = false
        /// The shell; `nil` while it is starting.
        var process: pid_t?
        var signal: Int32?
    }

    /// The time between a forwarded signal and SIGKILL.
    private static let graceSeconds: UInt32 = 10

    private let script: String
    private let state = Mutex(State())

    init(script: String) throws {
        // A child starts with the default action for every signal, which would undo `nohup` and a shell's `&`.
        let ignored: [Int32] = [SIGHUP, SIGINT, SIGQUIT].filter { number in
            var action = sigaction()
            return sigaction(number, nil, &action) == 0 && unsafeBitCast(action.__sigaction_handler, to: Int.self) == 1
        }
        self.script = ignored.map { "trap '' \($0); " }.joined() + script
        ProcessLimits.ignoreWriteSignals()
        let failure: Int32 = kv_signals_catch()
        guard failure == 0 else { throw Self.failure(Errno(rawValue: failure)) }
        try WorkerThread.detach("kv-signals") { [self] in exitAfterSignal() }
    }

    /// Runs the command to completion, even if the task is cancelled.
    func run(_ variables: [Environment.Key: String?] = [:], input: [UInt8]) async throws -> ChildProcess.Termination {
        state.locked { $0.isRunning = true }
        let result = await Task { try await runShell(variables, input: input) }.result
        state.locked { state in
            if let signal = state.signal { kv_signals_exit(signal) }
            state = State()
        }
        return ChildProcess.Termination(try result.mapError(Self.failure).get())
    }

    private func runShell(_ variables: [Environment.Key: String?], input: [UInt8]) async throws -> TerminationStatus {
        try await Subprocess.run(
            .path("/bin/sh"), arguments: Arguments(executablePathOverride: "sh", remainingValues: ["-c", script]),
            environment: .inherit.updating(variables), input: .inputWriter, output: .currentStandardOutput,
            error: .currentStandardError
        ) { shell in
            state.locked { state in
                state.process = shell.processIdentifier.value
                Self.forwardSignal(state)
            }
            do throws(SubprocessError) {
                _ = try await shell.standardInputWriter.write(input)
            } catch {
                // The command need not read its input.
                guard error.underlyingError == .brokenPipe else { throw error }
            }
        }.terminationStatus
    }

    /// Waits for a signal, and forwards it to a running command. `run` then exits, unless the command hangs.
    private func exitAfterSignal() {
        var isFromTerminal = false
        let signal: Int32 = kv_signals_next(&isFromTerminal)
        state.locked { state in
            guard state.isRunning else { kv_signals_exit(signal) }
            state.signal = signal
            if !isFromTerminal { Self.forwardSignal(state) }
        }
        var remainingSeconds: UInt32 = Self.graceSeconds
        while remainingSeconds > 0 { remainingSeconds = sleep(remainingSeconds) }
        _ = kv_descendants_signal(SIGKILL)
        kv_signals_exit(signal)
    }

    private static func forwardSignal(_ state: State) {
        guard let signal = state.signal, let process = state.process else { return }
        // The shell does not forward signals to its children.
        if !kv_descendants_signal(signal) { kill(process, signal) }
    }

    private static func failure(_ error: any Error) -> CommandFailure {
        CommandFailure(.error, "cannot run the --exec command with /bin/sh: \(error)")
    }
}
