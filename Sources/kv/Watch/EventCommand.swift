import CWatchdog
import FoundationEssentials
import Glibc
import KVProtocols
import KVServer
import KVSystem
import Synchronization
import SystemPackage

/// The shell command of `kv watch --exec`. It receives keys and values in environment variables and on standard input,
/// never as part of the script. This class takes over the signal handling of the `kv` process, so that a signal ends a
/// running command too.
final class EventCommand: Sendable {
    private struct State {
        var runningProcess: pid_t?
        var signal: Int32?
    }

    /// The time between a forwarded signal and SIGKILL.
    private static let graceSeconds: UInt32 = 10

    private let script: String
    private let state = Mutex(State())

    init(script: String) throws {
        self.script = script
        let failure: Int32 = kv_signals_catch()
        guard failure == 0 else { throw Self.failure(failure) }
        try WorkerThread.detach("kv-signals") { [self] in exitAfterSignal() }
    }

    /// Runs the command to completion.
    func run(_ variables: [String: String] = [:], input: [UInt8]) async throws -> ChildProcess.Termination {
        let status: Int32 = try await withCheckedThrowingContinuation { continuation in
            do {
                try WorkerThread.detach("kv-exec") { [self] in
                    continuation.resume(with: Result { try runBlocking(variables, input: input) })
                }
            } catch {
                continuation.resume(throwing: error)
            }
        }
        return status & 0x7F == 0 ? .status(status >> 8 & 0xFF) : .signal(status & 0x7F)
    }

    /// Waits for a signal, and forwards it to a running command. `runBlocking` then exits, unless the command hangs.
    private func exitAfterSignal() {
        var isFromTerminal = false
        let signal: Int32 = kv_signals_next(&isFromTerminal)
        state.locked { state in
            guard let process = state.runningProcess else { kv_signals_exit(signal) }
            state.signal = signal
            // The shell does not forward signals to its children.
            if !isFromTerminal, !kv_descendants_signal(signal) { kill(process, signal) }
        }
        var remainingSeconds: UInt32 = Self.graceSeconds
        while remainingSeconds > 0 { remainingSeconds = sleep(remainingSeconds) }
        _ = kv_descendants_signal(SIGKILL)
        kv_signals_exit(signal)
    }

    /// Runs the command, and returns its wait status.
    private func runBlocking(_ variables: [String: String], input: [UInt8]) throws -> Int32 {
        var pipeEnds: [Int32] = [-1, -1]
        guard pipe(&pipeEnds) == 0 else { throw Self.failure(errno) }
        let spawnResult = Result { [readEnd = pipeEnds[0]] in
            try state.locked { state -> pid_t in
                let process: pid_t = try spawn(variables, input: readEnd)
                state.runningProcess = process
                return process
            }
        }
        close(pipeEnds[0])
        Self.writeInput(input, to: pipeEnds[1])
        close(pipeEnds[1])
        let process = try spawnResult.get()
        var status: Int32 = 0
        guard Posix.retrying({ Int(waitpid(process, &status, 0)) }) >= 0 else { throw Self.failure(errno) }
        state.locked { state in
            state.runningProcess = nil
            if let signal = state.signal { kv_signals_exit(signal) }
        }
        return status
    }

    /// Writes the command's input. The command need not read it, so a broken pipe is not an error.
    private static func writeInput(_ input: [UInt8], to descriptor: Int32) {
        var signals = sigpipeSet
        pthread_sigmask(SIG_BLOCK, &signals, nil)
        var remaining = input[...]
        while !remaining.isEmpty {
            let count = Posix.retrying { remaining.withUnsafeBytes { write(descriptor, $0.baseAddress, $0.count) } }
            guard count > 0 else { return }
            remaining = remaining.dropFirst(count)
        }
    }

    /// Starts the command. Unlike a `SpawnedProcess`, it shares kv's output and process group, so Ctrl-C reaches it.
    private func spawn(_ variables: [String: String], input: Int32) throws -> pid_t {
        var actions = posix_spawn_file_actions_t()
        var attributes = posix_spawnattr_t()
        posix_spawn_file_actions_init(&actions)
        posix_spawnattr_init(&attributes)
        defer {
            posix_spawn_file_actions_destroy(&actions)
            posix_spawnattr_destroy(&attributes)
        }
        posix_spawn_file_actions_adddup2(&actions, input, STDIN_FILENO)
        // Close inherited descriptors, because a daemon that the command starts would otherwise keep the watch's
        // connection open.
        let openDescriptors = try FileManager.default.contentsOfDirectory(atPath: "/proc/self/fd").compactMap {
            Int32($0)
        }
        for descriptor in openDescriptors where descriptor > STDERR_FILENO {
            posix_spawn_file_actions_addclose(&actions, descriptor)
        }
        var signals = Self.sigpipeSet
        posix_spawnattr_setsigdefault(&attributes, &signals)
        sigemptyset(&signals)
        posix_spawnattr_setsigmask(&attributes, &signals)
        posix_spawnattr_setflags(&attributes, Int16(POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF))
        let argv: [String] = ["sh", "-c", script]
        let arguments = argv.map { strdup($0) } + [nil]
        let merged = ProcessInfo.processInfo.environment.merging(variables) { $1 }
        let environment = merged.map { strdup("\($0.key)=\($0.value)") } + [nil]
        defer { for pointer in arguments + environment { free(pointer) } }
        var process: pid_t = 0
        let result = posix_spawn(&process, "/bin/sh", &actions, &attributes, arguments, environment)
        guard result == 0 else { throw Self.failure(result) }
        return process
    }

    private static var sigpipeSet: sigset_t {
        var signals = sigset_t()
        sigemptyset(&signals)
        sigaddset(&signals, SIGPIPE)
        return signals
    }

    private static func failure(_ number: Int32) -> CommandFailure {
        CommandFailure(.error, "cannot run the --exec command with /bin/sh: \(Errno(rawValue: number))")
    }
}
