import ArgumentParser
import AsyncHTTPClient
import CWatchdog
import FoundationEssentials
import Glibc
import KVClient
import KVHTTP
import KVSystem
import NIOCore

/// `kv lock`
struct Lock: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "lock", abstract: "Run a command while holding a distributed lock.",
        discussion: """
            Waits for the lock, renews it while the command runs, and then releases it:

              kv lock jobs/report -- ./report.sh

            The command gets a fencing token in KV_FENCING_TOKEN and the lock's value in KV_LOCK_OWNER. \
            KV_FENCING_TOKEN_FIXED_WIDTH has the token as 60 digits, which compare correctly as text. If the lock \
            cannot be renewed, the command and its descendants receive SIGTERM and then SIGKILL before it expires. \
            Processes that the command leaves behind are also stopped.

            Exits with the command's status, with 4 if the lock is still held after --wait, or with 7 if the lock \
            was lost.
            """)

    static let defaultTTL = DurationArgument<Seconds>(seconds: 15)
    /// Runs tasks on the connections' event loop, which saves two thread switches per request.
    private static let executor = LoopExecutor(HTTPClient.defaultEventLoopGroup.next())

    @OptionGroup var target: TargetOptions

    @Option(help: .duration("The time until the lock of a crashed holder expires, from 1s to 24h."))
    var ttl = Lock.defaultTTL

    @Option(help: .duration("The maximum wait for the lock; 0 tries once. By default there is no limit."))
    var wait: DurationArgument<Seconds>?

    @Option(help: "Identifies the holder to other clients. Defaults to HOST:PID.")
    var label: String?

    @Argument(help: "The lock's key, up to 200 bytes.") var name: String

    @Argument(parsing: .postTerminator, help: "The command and its arguments, after --.") var command: [String] = []

    private var ttlDuration: Duration { .milliseconds(ttl.milliseconds) }

    func validate() throws {
        guard !command.isEmpty else { throw ValidationError("no command was specified; use kv lock NAME -- COMMAND") }
        do throws(StoreError) { try HeldLock.validate(name: name, ttl: ttlDuration, label: label) } catch {
            throw ValidationError(error.message)
        }
    }

    func run() async throws {
        // Use one event loop instead of the default of one per core. This must come before the first HTTP client is
        // created, because setting the count later traps.
        NIOSingletons.groupLoopCountSuggestion = 1
        // If the lock cannot be renewed, the command gets SIGTERM at 75% of the TTL, and SIGKILL after this grace
        // period. That leaves at least 10% of the TTL for clock skew between nodes.
        let child = try GuardedCommand(command, grace: min(ttlDuration * 0.15, .seconds(10)))
        try await child.runThenExit {
            try await withTaskExecutorPreference(Self.executor) {
                try await run(child, under: try await acquire(for: child))
            }
        }
    }

    private func acquire(for child: GuardedCommand) async throws -> HeldLock {
        let client = try target.store()
        let wait = wait.map { Duration.milliseconds($0.milliseconds) }
        let acquisition = Task(executorPreference: Self.executor) { [name, ttlDuration, label] in
            try await client.discoveringNodes().acquireLock(name, ttl: ttlDuration, wait: wait, label: label) {
                if Terminal.Stream.error.isTerminal { Output.note("waiting for the lock \(Terminal.printable(name))") }
            }
        }
        child.onInterruption { acquisition.cancel() }
        return try await acquisition.value
    }

    private func run(_ child: GuardedCommand, under lock: HeldLock) async throws -> kv_watchdog_result {
        let result: Result<kv_watchdog_result, any Error>
        do { result = .success(try await child.run(under: lock, on: Self.executor)) } catch { result = .failure(error) }
        // The command may have finished in time, and this process may then have been suspended past the lock's
        // deadline. After the deadline, `.notOwner` therefore does not mean that the command lost the lock.
        let isBeforeDeadline = ContinuousClock.now < lock.deadline
        switch await lock.release() {
        case .released: break
        case .notOwner: if isBeforeDeadline { throw lock.notOwnerError }
        case .failed(let error): Terminal.printError("cannot release the lock, so it will expire: \(error.message)")
        }
        return try result.get()
    }
}
