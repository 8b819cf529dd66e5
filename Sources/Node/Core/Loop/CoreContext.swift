import KVReplication
import KVStorage
import Logging

/// The resources that all parts of the node's core (its event loop) share, and the time at which the current turn (one
/// iteration of that loop) began.
final class CoreContext {
    let settings: NodeSettings
    let storage: NodeStorage
    let prefetcher: Prefetcher
    let logger: Logger
    let clock: NodeClock
    /// The monotonic time, in milliseconds.
    private(set) var now: UInt64 = 0
    /// The cluster's time, in milliseconds since 1970: see `ClusterClock`.
    private(set) var wallTime: UInt64 = 0
    private var agreedOffset: Int64?
    private var savedOffset: Int64?

    init(settings: NodeSettings, storage: NodeStorage, logger: Logger, clock: NodeClock) {
        self.settings = settings
        self.storage = storage
        self.logger = logger
        self.clock = clock
        prefetcher = storage.prefetcher
        beginTurn()
    }

    func beginTurn() { (now, wallTime) = (clock.monotonicMilliseconds(), clock.cluster.milliseconds()) }

    /// See `ClusterClock.set`.
    func set(clusterTimeOffset offset: Int64?, isAgreed: Bool) -> UInt64 {
        let error: UInt64 = clock.cluster.set(offset: offset)
        (wallTime, agreedOffset) = (clock.cluster.milliseconds(), isAgreed ? offset : nil)
        if let agreedOffset, savedOffset.map({ abs($0 - agreedOffset) > ClusterTime.tolerance }) ?? true,
            storage.degradation == nil
        {
            saveClusterTime()
        }
        return error
    }

    /// Call this along with another save, because an idle node must not write.
    func saveClusterTime() {
        guard let agreedOffset else { return }
        savedOffset = agreedOffset
        save(SavedTime(time: wallTime, offset: agreedOffset, bootID: clock.cluster.bootID), as: SavedTime.metadataName)
    }
}
