import ArgumentParser
import CWatchdog
import FoundationEssentials
import Glibc
import KVClient
import KVProtocols
import KVServer
import KVSystem
import Synchronization
import SystemPackage

/// The user's command in `kv lock` or `kv session`. It runs under a watchdog process, which stops it if its lease is
/// not renewed in time. This class takes over the signal handling of the `kv` process.
final class GuardedCommand: Sendable {
    private struct State {
        var isStarted = false
        /// A signal that arrived before the command started.
        var interruptingSignal: Int32?
        var onInterruption: (@Sendable () -> Void)?
        var onTermination: (@Sendable () -> Void)?
    }

    private static let leaseLostExitStatus: Int32 = 7

    private let watchdog: kv_watchdog
    private let state = Mutex(State())

    /// Starts the watchdog. Must be called before the first request, so that the command inherits no connections.
    /// - Parameter grace: the time between SIGTERM and SIGKILL.
    init(_ command: [String], grace: Duration) throws {
        let arguments = command.map { strdup($0) } + [nil]
        defer { for argument in arguments { free(argument) } }
        var watchdog = kv_watchdog()
        var failure = kv_watchdog_create(&watchdog, arguments, Int64(grace / .milliseconds(1)))
        if failure == 0 { failure = kv_signals_catch() }
        guard failure == 0 else {
            throw CommandFailure(.error, "cannot start the watchdog process: \(Errno(rawValue: failure))")
        }
        self.watchdog = watchdog
        try WorkerThread.detach("kv-signals") { [self] in
            while true { handleNextSignal() }
        }
    }

    /// Calls `action` if a signal arrives, or has arrived, before the command starts.
    func onInterruption(_ action: @escaping @Sendable () -> Void) {
        let isInterrupted = state.locked { state in
            state.onInterruption = action
            return state.interruptingSignal != nil
        }
        if isInterrupted { action() }
    }

    /// Calls `action` when SIGTERM is forwarded to the command.
    func onTermination(_ action: @escaping @Sendable () -> Void) { state.locked { $0.onTermination = action } }

    /// Runs the command and renews the lease until the command and its descendants have exited.
    /// - Throws: `StoreError` of the kind `lockLost` if the processes had to be stopped.
    func run(under lease: some CommandLease, on executor: any TaskExecutor) async throws -> kv_watchdog_result {
        let (results, continuation) = AsyncStream.makeStream(of: kv_watchdog_result.self)
        try state.locked { state in
            guard state.interruptingSignal == nil else { throw CancellationError() }
            try WorkerThread.detach("kv-command") { [watchdog] in
                var result = kv_watchdog_result()
                if kv_watchdog_wait(watchdog, &result) { continuation.yield(result) }
                continuation.finish()
            }
            state.isStarted = true
            kv_watchdog_start(
                watchdog, Self.watchdogDeadline(of: lease), lease.fencing?.token.description ?? "",
                lease.fencing?.token.fixedWidth ?? "", lease.fencing?.owner ?? "")
        }
        let renewalTask = Task(executorPreference: executor) { [watchdog] in
            let loss = await lease.renewUntilLost {
                kv_watchdog_set_deadline(watchdog, Self.watchdogDeadline(of: lease))
            }
            if loss != nil {
                kv_watchdog_set_deadline(watchdog, min(kv_watchdog_now(), Self.watchdogDeadline(of: lease)))
            }
            return loss
        }
        var iterator = results.makeAsyncIterator()
        let result = await iterator.next()
        renewalTask.cancel()
        let loss = await renewalTask.value
        guard let result else { throw CommandFailure(.error, "killed the command because its watchdog process died") }
        if result.overdue { throw loss ?? lease.renewalOverdueError }
        return result
    }

    /// Calls `body`, which runs the command, and then exits the process with the command's status.
    /// - Throws: an `ExitCode` with `leaseLostExitStatus` if the lease was lost, or any other error of `body`.
    func runThenExit(body: () async throws -> kv_watchdog_result) async throws {
        let result: kv_watchdog_result
        do {
            defer { reapWatchdog() }
            result = try await body()
        } catch let error as StoreError where error.kind == .lockLost {
            Terminal.printError(error.message)
            throw ExitCode(Self.leaseLostExitStatus)
        }
        if result.signal == SIGINT { kv_signals_exit(SIGINT) }
        // Exit directly. Returning would start another thread just to exit on the main actor, and there is no buffered
        // output to flush.
        _exit(result.signal == 0 ? result.code : 128 + result.signal)
    }

    /// Reaps the watchdog. Does not return if a signal prevented the command from starting.
    private func reapWatchdog() {
        kv_watchdog_finish(watchdog)
        if let signal = state.locked({ $0.interruptingSignal }) { kv_signals_exit(signal) }
    }

    private func handleNextSignal() {
        var isFromTerminal = false
        let signal = kv_signals_next(&isFromTerminal)
        let current = state.locked { state in
            if !state.isStarted { state.interruptingSignal = signal }
            return state
        }
        if !current.isStarted {
            current.onInterruption?()
        } else if !isFromTerminal {
            if signal == SIGTERM { current.onTermination?() }
            kv_watchdog_signal(watchdog, signal)
        }
    }

    private static func watchdogDeadline(of lease: some CommandLease) -> Int64 {
        // Read the clocks in this order, so that a pause between the two reads makes the deadline earlier, not later.
        let now = kv_watchdog_now()
        return now + Int64((lease.deadline - ContinuousClock.now) / .milliseconds(1))
    }
}
