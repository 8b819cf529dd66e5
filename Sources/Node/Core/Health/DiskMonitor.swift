import KVProtocols
import KVStorage
import Logging

/// Detects stalls of the node's disk, and logs when its storage degrades or recovers.
final class DiskMonitor {
    /// How long the disk space that is reserved for a full disk may be incomplete, for example after a start, before a
    /// warning is logged.
    private static let reserveGraceMilliseconds: UInt64 = 30_000

    private let context: CoreContext
    private let storage: NodeStorage
    private let probe: DiskProbe?
    private var stallDetector = JournalStallDetector()
    private var isDegradationLogged = false
    private var isReaderThreadFailureLogged = false
    /// When to warn that the reserved disk space is incomplete; `nil` if it is complete, and `.max` once the warning
    /// has been logged.
    private var reserveWarningAt: UInt64?

    init(context: CoreContext, probe: DiskProbe?) {
        self.context = context
        storage = context.storage
        self.probe = probe
    }

    /// How long the journal or the probe has been waiting for a sync.
    var syncWaitMilliseconds: UInt64 { max(stallDetector.stalledMilliseconds, probe?.pendingMilliseconds ?? 0) }
    var isJournalStalled: Bool { stallDetector.stalledMilliseconds > 0 }

    /// Logs a warning if the disk space that is reserved for a full disk stays incomplete.
    func checkReserves(missingBytes: UInt64) {
        guard missingBytes > 0 else { return reserveWarningAt = nil }
        reserveWarningAt = reserveWarningAt ?? context.now + Self.reserveGraceMilliseconds
        guard let deadline = reserveWarningAt, context.now >= deadline else { return }
        reserveWarningAt = .max
        context.logger.warning(
            """
            the reserves for a full disk are incomplete: large writes in flight could then delay deletes; free disk \
            space, for example with kv backend compact, or raise a quota and restart the node
            """, metadata: ["missing_bytes": "\(missingBytes)"])
    }

    /// Logs the first error of each degraded period. Later errors are not logged, because the storage retries several
    /// times a second.
    func logDegradation(_ error: StorageError) {
        if !isDegradationLogged { context.logger.warning("storage is degraded", metadata: ["error": "\(error)"]) }
        isDegradationLogged = true
    }

    func logIfRecovered() {
        guard isDegradationLogged, storage.degradation == nil else { return }
        context.logger.notice("storage recovered")
        isDegradationLogged = false
    }

    /// Detects and logs stalls. They must be polled, because they produce no storage event.
    func tick() {
        if let hang = storage.backendHangError { logDegradation(hang) }
        if !isReaderThreadFailureLogged, let error = context.prefetcher.poolStartError {
            isReaderThreadFailureLogged = true
            context.logger.error(
                "failed to start reader threads: slow reads will block the event loop until the node is restarted",
                metadata: ["error": "\(error)"])
        }
        probe?.tick(durable: storage.durablePosition, now: context.now)
        guard storage.failure == nil, !storage.isJournalBlocked else { return stallDetector = JournalStallDetector() }
        switch stallDetector.check(
            appended: storage.appendedPosition, durable: storage.durablePosition, now: context.now)
        {
        case nil:
            break
        case .began:
            context.logger.warning(
                "journal sync stalled for more than a second: this node cannot acknowledge writes",
                metadata: ["durable": "\(storage.durablePosition)", "appended": "\(storage.appendedPosition)"])
        case .ended(let milliseconds):
            context.logger.notice("journal sync resumed", metadata: ["stalled_ms": "\(milliseconds)"])
        }
    }
}
