import Logging
import KVSystem
import Synchronization

/// Reports on behalf of a core that does not respond. Backend reads run on the core's event loop, so a hung read blocks
/// the code that would otherwise report it.
final class CoreWatchdog: Sendable {
    private struct State {
        var last: CoreReport?
        var blockedSince: UInt64?
    }

    private static let interval = Duration.milliseconds(500)
    /// Intervals are counted rather than timed, so that a paused process is not mistaken for a blocked core.
    private static let toleratedIntervals = 10

    private let state = Mutex(State())

    /// The core's last report with the duration of the blockage; `nil` while the core responds.
    var blockedReport: CoreReport? {
        state.withLock { state in
            guard let since = state.blockedSince, var report = state.last else { return nil }
            report.storageHealth.blockedMilliseconds = Clocks.monotonicMilliseconds() - since
            report.leading = []
            return report
        }
    }

    /// Waits for the core's report, and calls `whileBlocked` twice a second once it is overdue. One caller at a time.
    func report(
        of core: CoreLoop, logger: Logger, whileBlocked: @escaping @Sendable (CoreReport) async -> Void
    ) async -> CoreReport? {
        let report = await withTaskGroup(of: Void.self) { tasks in
            defer { tasks.cancelAll() }
            tasks.addTask { await self.watch(logger, whileBlocked) }
            return await core.report()
        }
        if blockedReport != nil { logger.notice("event loop resumed") }
        state.withLock { $0 = State(last: report) }
        return report
    }

    private func watch(_ logger: Logger, _ whileBlocked: (CoreReport) async -> Void) async {
        let since = Clocks.monotonicMilliseconds()
        for count in 1... {
            // Cancellation means that the core has responded.
            do { try await Task.sleep(for: Self.interval) } catch { return }
            if count == Self.toleratedIntervals {
                logger.error("event loop blocked, probably in a backend read: check the disk")
                state.withLock { $0.blockedSince = since }
            }
            if let report = blockedReport { await whileBlocked(report) }
        }
    }
}
