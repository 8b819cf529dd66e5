import Logging
import KVSystem
import Synchronization

/// Detects that the node's core is blocked, and reports on its behalf. Backend reads can run on the core's event loop,
/// so a hung read blocks the code that would otherwise report the hang.
final class CoreWatchdog: Sendable {
    private struct State {
        var lastReport: CoreReport?
        var blockedSince: UInt64?
    }

    private static let interval = Duration.milliseconds(500)
    /// How many intervals the core may take to respond before it is considered blocked. Intervals are counted rather
    /// than timed, so that a paused process is not mistaken for a blocked core.
    private static let toleratedIntervals = 10

    private let state = Mutex(State())

    /// The core's last report, updated with how long the core has been blocked; `nil` while the core responds.
    var reportIfBlocked: CoreReport? {
        state.locked { state in
            guard let since = state.blockedSince, var report = state.lastReport else { return nil }
            report.storageHealth.blockedMilliseconds = Clocks.monotonicMilliseconds() - since
            report.ledPartitions = []
            return report
        }
    }

    func recordReport(_ report: CoreReport) { state.locked { $0.lastReport = report } }

    /// Runs `body` on the core. Once the result is overdue, calls `whileBlocked` twice a second. Supports one caller at
    /// a time.
    func perform<Value: Sendable>(
        on core: CoreLoop, logger: Logger, _ body: @escaping @Sendable (NodeCore) -> Value,
        whileBlocked: @escaping @Sendable (CoreReport) async -> Void
    ) async -> Value? {
        let value = await withTaskGroup(of: Void.self) { tasks in
            defer { tasks.cancelAll() }
            tasks.addTask { await self.watch(logger, whileBlocked) }
            return await core.perform(body)
        }
        if reportIfBlocked != nil { logger.notice("event loop resumed") }
        state.locked { $0.blockedSince = nil }
        return value
    }

    private func watch(_ logger: Logger, _ whileBlocked: (CoreReport) async -> Void) async {
        let since = Clocks.monotonicMilliseconds()
        for count in 1... {
            // Cancellation means that the core has responded.
            do { try await Task.sleep(for: Self.interval) } catch { return }
            if count == Self.toleratedIntervals {
                logger.error("event loop blocked, probably in a backend read: check the disk")
                state.locked { $0.blockedSince = since }
            }
            if let report = reportIfBlocked { await whileBlocked(report) }
        }
    }
}
