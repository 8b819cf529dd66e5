import KVPlacement
import KVProtocols

/// The recent history of leaders, replicas and maps. The health status uses it to distinguish brief, planned changes
/// from faults. It is kept only in memory.
struct HealthHistory {
    /// The maximum duration of a leadership transfer: finishing the operations in flight, an election, and one retry of
    /// the election.
    private static let leadershipTransferMilliseconds = 2_000
    /// The maximum pause between two moves of one plan.
    static let maximumMovePauseMilliseconds = 10_000
    /// How long an operator has to start a node's process after adding the node to the configuration.
    private static let joinTimeoutMilliseconds = 60_000

    private(set) var leadershipGaps: LeadershipGaps
    private(set) var replicaGaps: ReplicaGaps
    /// When each partition was last known to reject writes.
    private(set) var lastOutageAt: [Int: Int] = [:]
    /// The epoch of the current map, and the time at which the map changed to that epoch.
    private(set) var lastMapChange: (epoch: UInt64, since: Int)
    /// The system partition's membership, and the epoch of the first map in which this process saw it.
    private var system: (membership: Membership?, mapEpoch: UInt64) = (nil, 0)
    /// Until this time, a configured node without a heartbeat is assumed to be a node that an operator is adding.
    let joinDeadline: Int

    /// - Parameter storedMap: the map stored by an earlier process.
    init(_ settings: ControllerSettings, storedMap: ClusterMap?, now: Int) {
        leadershipGaps = LeadershipGaps(
            toleranceMilliseconds: Self.leadershipTransferMilliseconds + 2 * settings.heartbeatMilliseconds)
        replicaGaps = ReplicaGaps(toleranceMilliseconds: leadershipGaps.toleranceMilliseconds)
        self.lastMapChange = (storedMap?.epoch ?? 0, now)
        joinDeadline = storedMap == nil ? now : now + Self.joinTimeoutMilliseconds
    }

    /// Records the current state. Call it every 100 ms.
    mutating func update(_ view: ClusterView, leaders: [LeaderReport?], health: [ClusterHealth.Partition], now: Int) {
        leadershipGaps.step(hasLeader: leaders.map { $0 != nil }, now: now)
        replicaGaps.step(health, isMoving: { view.clusterMap?.partitions[$0].isJoint == true }, now: now)
        for index in health.indices where !health[index].servesWrites { lastOutageAt[index] = now }
        if let epoch = view.clusterMap?.epoch, epoch != lastMapChange.epoch { lastMapChange = (epoch, now) }
        if let current = view.clusterMap { system = (current.system, systemChangeEpoch(in: current)) }
    }

    /// The map epoch that a node must have reached to have the current membership of the system partition.
    func systemChangeEpoch(in current: ClusterMap) -> UInt64 {
        current.system == system.membership ? system.mapEpoch : current.epoch
    }
}
