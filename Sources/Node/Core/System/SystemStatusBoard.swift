import KVProtocols
import KVStorage
import KVSystem
import Synchronization

/// Shares the status of the system partition with other threads.
final class SystemStatusBoard: Sendable {
    /// How many milliseconds the leader and the term of a published status stay valid. If the status has not been
    /// updated for this long, the event loop is presumably blocked, and the other nodes are electing a new leader.
    private static let lifetimeMilliseconds: UInt64 = 1_000

    private let clock: NodeClock
    private let latest: Mutex<(status: SystemStatus, at: UInt64)>

    init(map: ClusterMap?, clock: NodeClock) {
        var status = SystemStatus()
        status.map = map
        self.clock = clock
        latest = Mutex((status, 0))
    }

    var status: SystemStatus {
        let (status, updatedAt) = latest.locked { $0 }
        guard clock.monotonicMilliseconds() >= updatedAt + Self.lifetimeMilliseconds else { return status }
        var expired = status
        (expired.term, expired.leader) = (nil, nil)
        return expired
    }

    func publish(_ status: SystemStatus, now: UInt64) { latest.locked { $0 = (status, now) } }
}
