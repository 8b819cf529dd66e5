import FoundationEssentials
import Glibc
import KVClient
import KVProtocols
import KVServer
import KVSystem

/// The shell command that `kv watch --exec` runs for each event. It receives the key in an environment variable and the
/// value on standard input, never as part of the script.
struct EventCommand: Sendable {
    let script: String

    /// Runs the command to completion, and prints a warning if it fails.
    /// - Parameter change: `nil` for a `reset` event, which means that changes may have been missed.
    func run(after change: Change?) async throws {
        let variables = [
            "KV_WATCH_EVENT": change?.kind.rawValue ?? "reset", "KV_WATCH_KEY": change?.key ?? "",
            "KV_WATCH_VERSION": change?.version.description ?? "",
        ]
        let status: Int32 = try await withCheckedThrowingContinuation { continuation in
            do {
                try WorkerThread.detach("kv-exec") {
                    continuation.resume(with: Result { try runBlocking(variables, input: change?.value ?? []) })
                }
            } catch {
                continuation.resume(throwing: error)
            }
        }
        let termination: ChildProcess.Termination =
            status & 0x7F == 0 ? .status(status >> 8 & 0xFF) : .signal(status & 0x7F)
        if termination != .status(0) { Terminal.printError("the --exec command \(termination); still watching") }
    }

    /// Runs the command, and returns its wait status.
    private func runBlocking(_ variables: [String: String], input: [UInt8]) throws -> Int32 {
        var pipeEnds: [Int32] = [-1, -1]
        guard pipe(&pipeEnds) == 0 else { throw Self.failure(errno) }
        let spawnResult = Result { try spawn(variables, input: pipeEnds[0]) }
        close(pipeEnds[0])
        Self.writeInput(input, to: pipeEnds[1])
        close(pipeEnds[1])
        let process = try spawnResult.get()
        var status: Int32 = 0
        guard Posix.retrying({ Int(waitpid(process, &status, 0)) }) >= 0 else { throw Self.failure(errno) }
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
        CommandFailure(.error, "cannot run the --exec command with /bin/sh: \(String(cString: strerror(number)))")
    }
}
