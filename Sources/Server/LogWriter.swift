import Glibc
import KVConfiguration
import KVSystem
import Logging

/// Writes the log to standard error on a dedicated thread, so that a stalled reader cannot block a server.
///
/// Callers wait briefly for their lines to be written. Unless the reader is slow, a line is therefore not lost even if
/// the process is killed right after logging it.
final class LogWriter: Sendable {
    static let shared = LogWriter()

    struct LostLines {
        let count: Int
        let lastLostAt: ContinuousClock.Instant
    }

    /// The buffer's capacity in bytes. The batch that the thread is writing can take the same amount of memory in
    /// addition.
    private static let capacityBytes = 4 << 20
    /// The total time that all callers may spend waiting in each `waitBudgetPeriod`.
    private static let waitBudget = Duration.milliseconds(100)
    private static let waitBudgetPeriod = Duration.seconds(2)
    private static let exitTimeoutMilliseconds = 1_000

    private struct State {
        var buffer = LogBuffer(capacityBytes: LogWriter.capacityBytes)
        var format = LogConfiguration.Format.text
        var hasThread = false
        /// The number of batches that the thread has removed from the buffer.
        var takenBatchCount = 0
        var writtenBatchCount = 0
        /// Whether a caller's wait has timed out and the thread has not caught up since. Callers do not wait while this
        /// is set.
        var isBehind = false
        var waitedInPeriod = Duration.zero
        var periodEndsAt = ContinuousClock.now
        var lostLines: LostLines?

        var isIdle: Bool { buffer.isEmpty && writtenBatchCount == takenBatchCount }

        mutating func recordLoss(_ lines: Int) {
            if lines > 0 { lostLines = LostLines(count: (lostLines?.count ?? 0) + lines, lastLostAt: .now) }
        }

        mutating func remainingWait(at now: ContinuousClock.Instant) -> Duration {
            if now >= periodEndsAt { (waitedInPeriod, periodEndsAt) = (.zero, now + LogWriter.waitBudgetPeriod) }
            return isBehind ? .zero : LogWriter.waitBudget - waitedInPeriod
        }
    }

    private let state = Monitor(State())

    /// The lines that were dropped or could not be written since the process started.
    var lostLines: LostLines? { state.withState { $0.lostLines } }

    /// Buffers a line, and waits briefly until it is written.
    /// - Parameter format: the line's format, which is also used for the line that reports a loss.
    func write(_ line: [UInt8], isAudit: Bool, format: LogConfiguration.Format) {
        let startedAt = ContinuousClock.now
        let (batchNumber, remainingWait): (Int, Duration) = state.update { state in
            if !state.hasThread { state.hasThread = startThread() }
            state.format = format
            let dropped: Int = state.buffer.append(line, isAudit: isAudit)
            state.recordLoss(dropped)
            return (state.takenBatchCount + 1, state.remainingWait(at: startedAt))
        }
        guard remainingWait > .zero else { return }
        let isWritten: Bool? = state.wait(milliseconds: remainingWait.milliseconds) {
            $0.writtenBatchCount >= batchNumber ? true : nil
        }
        state.withState { state in
            state.waitedInPeriod += .now - startedAt
            if isWritten == nil, !state.isIdle { state.isBehind = true }
        }
    }

    /// Starts the writer thread, and returns whether that succeeded. After a failure, the lines stay in the buffer, and
    /// the next write tries again.
    private func startThread() -> Bool {
        do { try WorkerThread.detach("kv-log") { [self] in run() } } catch { return false }
        atexit { LogWriter.shared.flush() }
        return true
    }

    private func flush() { _ = state.wait(milliseconds: Self.exitTimeoutMilliseconds) { $0.isIdle ? true : nil } }

    private func run() {
        var reportedLostCount = 0
        while true {
            let lines: [[UInt8]] = state.wait { state in
                guard !state.buffer.isEmpty else { return nil }
                state.takenBatchCount += 1
                return state.buffer.takeAll()
            }
            // Each line is one write, so that the lines of processes that share a pipe do not interleave.
            let failed: Int = lines.count { !Terminal.writeAll($0, to: STDERR_FILENO) }
            let (lost, format): (Int, LogConfiguration.Format) = state.withState { state in
                state.recordLoss(failed)
                return (state.lostLines?.count ?? 0, state.format)
            }
            if lost > reportedLostCount, reportLostLines(lost - reportedLostCount, in: format) {
                reportedLostCount = lost
            }
            state.update { state in
                state.writtenBatchCount += 1
                if state.isIdle { state.isBehind = false }
            }
        }
    }

    private func reportLostLines(_ lines: Int, in format: LogConfiguration.Format) -> Bool {
        let line = LogLine(
            time: WallClock.isoTimestamp(), level: .warning,
            message: "log lines lost: standard error was blocked or failed",
            fields: [("lines", "\(lines)")])
        return Terminal.writeAll(line.bytes(in: format), to: STDERR_FILENO)
    }
}
