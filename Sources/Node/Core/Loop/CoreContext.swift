import KVStorage
import Logging

/// The resources that all parts of the core share, and the time of the current turn.
final class CoreContext {
    let settings: NodeSettings
    let storage: NodeStorage
    let prefetcher: Prefetcher
    let logger: Logger
    let clock: NodeClock
    /// Monotonic milliseconds.
    private(set) var now: UInt64 = 0
    /// Milliseconds since 1970.
    private(set) var wall: UInt64 = 0

    init(settings: NodeSettings, storage: NodeStorage, logger: Logger, clock: NodeClock) {
        self.settings = settings
        self.storage = storage
        self.logger = logger
        self.clock = clock
        prefetcher = storage.prefetcher
        beginTurn()
    }

    func beginTurn() { (now, wall) = (clock.monotonicMilliseconds(), clock.wallMilliseconds()) }
}
