import Dispatch
import Glibc
import KVSystem
import Logging
import Synchronization
import SystemPackage

/// Detects a hung disk on a node that receives no writes, by syncing every few seconds while the journal is idle.
///
/// The probe bypasses the journal, because journal entries need free space and trigger backend flushes.
final class DiskProbe: Sendable {
    private struct State {
        var durablePosition: UInt64 = 0
        var tickedAt: UInt64 = 0
        /// Milliseconds since the last sync started or the journal made progress.
        var elapsed: UInt64 = 0
        var isSyncing = false
        var hasFailed = false
    }

    static let intervalMilliseconds: UInt64 = 3_000
    /// The most milliseconds that one tick adds to `elapsed`. A longer gap between ticks means that the process was
    /// paused, which is not the disk's fault.
    private static let maximumGapMilliseconds: UInt64 = 500

    /// The queue that runs the sync, which may block forever and so must not run on an event loop or Swift's
    /// cooperative pool.
    private let queue = DispatchQueue(label: "kv.disk-probe")
    private let state = Mutex(State())
    private let logger: Logger
    private let sync: @Sendable () -> Int32

    /// - Parameter sync: blocks until the disk has responded, and returns 0 or an `errno` value.
    init(logger: Logger, sync: @escaping @Sendable () -> Int32) {
        self.logger = logger
        self.sync = sync
    }

    convenience init(directory: String, logger: Logger) {
        self.init(logger: logger, sync: ProbeFile(in: directory).sync)
    }

    /// How long the current sync has been running; 0 when there is none.
    var pendingMilliseconds: UInt64 { state.locked { $0.isSyncing ? $0.elapsed : 0 } }

    /// Starts a sync if the journal has been idle for `intervalMilliseconds` and no sync is running. Call it several
    /// times a second.
    /// - Parameter durable: the journal's durable position.
    func tick(durable: UInt64, now: UInt64) {
        let shouldSync = state.locked { state in
            state.elapsed =
                durable == state.durablePosition
                ? state.elapsed + min(now - state.tickedAt, Self.maximumGapMilliseconds) : 0
            (state.durablePosition, state.tickedAt) = (durable, now)
            guard !state.isSyncing, state.elapsed >= Self.intervalMilliseconds else { return false }
            (state.isSyncing, state.elapsed) = (true, 0)
            return true
        }
        if shouldSync { queue.async { self.probe() } }
    }

    /// Runs one sync. An error is only logged: the journal decides at its next write whether the disk has failed.
    private func probe() {
        let error = sync()
        let hadFailed = state.locked { state in
            defer { (state.isSyncing, state.hasFailed) = (false, error != 0) }
            return state.hasFailed
        }
        if error != 0, !hadFailed {
            logger.warning("disk probe failed", metadata: ["error": "\(Errno(rawValue: error))"])
        }
    }
}
