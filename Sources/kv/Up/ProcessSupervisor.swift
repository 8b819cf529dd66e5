import Glibc
import KVServer
import KVSystem
import Logging
import Synchronization

/// Keeps one process of a cluster running: starts it, restarts it after a failure, stops it.
struct ProcessSupervisor: Sendable {
    /// The time that a process has to stop before it is killed.
    static let stopTimeout = Duration.seconds(20)

    /// The description of a process to run: its display name, its arguments and its log file.
    struct ProcessSpec: Hashable {
        var name: String
        var arguments: [String]
        var logPath: String
    }

    let spec: ProcessSpec
    let executable: String
    let restartsOnFailure: Bool
    /// Returns whether the cluster has ever been healthy. Before the cluster is first healthy, a failure of this
    /// process ends `kv up` with an error, because the configuration is most likely wrong.
    let wasEverHealthy: @Sendable () -> Bool
    /// Prints a message about the process, or a line of its output, to the terminal.
    let printLine: @Sendable (String) -> Void
    /// Called with the ID of each new process, and with `nil` when the process has exited.
    var onProcessIDChange: @Sendable (pid_t?) -> Void = { _ in }

    /// Keeps the process running until cancelled, and then returns once it has stopped.
    /// - Parameter waitBeforeStopping: awaited after cancellation, before the process is stopped.
    /// - Throws: `CommandFailure` if the log cannot be written, or if the process fails before the cluster has been
    ///   healthy.
    func run(waitBeforeStopping: @escaping @Sendable () async -> Void) async throws(CommandFailure) {
        let log = Mutex(try LogFile(path: spec.logPath))
        var backOff = BackOff()
        while !Task.isCancelled {
            let startedAt = ContinuousClock.now
            let child = ChildProcess(executable: executable, arguments: spec.arguments, onStart: onProcessIDChange) {
                [self] line in
                log.locked { $0.append(line) }
                if let level = LogLine.level(of: line), level < .warning { return }
                // Skip the controller's events, because `ClusterWatcher` prints them.
                if wasEverHealthy(), LogLine.hasField("kv.event", in: line) { return }
                printLine(String(line))
            }
            let termination = await wait(for: child, waitBeforeStopping)
            onProcessIDChange(nil)
            if Task.isCancelled { return reportStopIfUnclean(termination) }
            // Once the cluster has been healthy, a failure of one process does not stop the rest. It may be temporary:
            // resources may become available, or the binary may be in the middle of being replaced.
            guard wasEverHealthy() else {
                throw CommandFailure(.error, "\(spec.name) could not start: it \(termination)")
            }
            guard restartsOnFailure else { return printLine("\(termination); not restarting (--no-restart)") }
            let delay = backOff.delay(afterRunning: ContinuousClock.now - startedAt)
            printLine("\(termination); restarting in \(delay.milliseconds) ms")
            do { try await Task.sleep(for: delay) } catch { return }
        }
    }

    private func reportStopIfUnclean(_ termination: ChildProcess.Termination) {
        // An exit by SIGTERM counts as clean: the signal simply terminates a process that is still starting, and such a
        // process has nothing to shut down.
        guard termination != .status(0), termination != .signal(SIGTERM) else { return }
        printLine("did not stop cleanly: it \(termination)")
    }

    private func wait(
        for child: ChildProcess, _ waitBeforeStopping: @escaping @Sendable () async -> Void
    ) async -> ChildProcess.Termination {
        let stopTask = Mutex<Task<Void, Never>?>(nil)
        let termination = await withTaskCancellationHandler {
            await child.termination
        } onCancel: {
            let task = Task {
                await waitBeforeStopping()
                await child.closeInputAndTerminate()
                do { try await Task.sleep(for: ProcessSupervisor.stopTimeout) } catch { return }
                child.send(SIGKILL)
            }
            stopTask.locked { $0 = task }
        }
        stopTask.locked { $0?.cancel() }
        return termination
    }
}
