import KVProtocols
import Synchronization

/// Signals to other threads whether the flusher may be working.
final class FlushInProgressFlag: Sendable {
    private let flag: Atomic<Bool>

    init(_ flag: Bool) { self.flag = Atomic(flag) }

    func set(_ value: Bool) { flag.store(value, ordering: .sequentiallyConsistent) }
    var value: Bool { flag.load(ordering: .sequentiallyConsistent) }
}

extension NodeStorage {
    /// Creates the thread of the scrub, which checks the integrity of the backend in the background. Returns `nil` if
    /// scrubbing is turned off.
    static func makeScrub(
        _ backend: any StorageBackend, partitions: Int, settings: Settings, flushInProgress: FlushInProgressFlag,
        driver: WorkerDriver,
        clock: NodeClock, notify: @escaping @Sendable (StorageEvent) -> Void
    ) throws(StorageError) -> ScrubThread? {
        guard settings.scrubBytesPerSecond > 0 else { return nil }
        let scrubber = Scrubber(
            backend, partitions: partitions, firstPartition: driver == .threads ? Int.random(in: 0..<partitions) : 0,
            seed: settings.seed,
            limits: Scrubber.Limits(
                bytesPerSecond: settings.scrubBytesPerSecond, passIntervalMilliseconds: settings.scrubPassMilliseconds),
            isFlushing: { flushInProgress.value }, report: notify)
        let start = clock.monotonicMilliseconds()
        return try ScrubThread(scrubber, driver: driver) { clock.monotonicMilliseconds() - start }
    }

    /// Pauses the scrub while the disk can't keep up with clients or is not writable.
    func pauseScrubIfBusy() {
        guard let scrub else { return }
        let isBusy = isOverOverlayLimit || degradation != nil || failure != nil
        guard isBusy != isScrubPaused else { return }
        isScrubPaused = isBusy
        scrub.setPaused(isBusy)
    }
}
