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
    /// The wall-clock time, in milliseconds since 1970.
    private(set) var wallTime: UInt64 = 0

    init(settings: NodeSettings, storage: NodeStorage, logger: Logger, clock: NodeClock) {
        self.settings = settings
        self.storage = storage
        self.logger = logger
        self.clock = clock
        prefetcher = storage.prefetcher
        beginTurn()
    }

    func beginTurn() { (now, wallTime) = (clock.monotonicMilliseconds(), clock.wallMilliseconds()) }
}
