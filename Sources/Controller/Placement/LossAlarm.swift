public import KVProtocols

/// Detects that at least half of the nodes have failed together. A network partition or a power failure is then more
/// likely than so many broken machines, and moving replicas would needlessly overload the remaining nodes.
///
/// The alarm stays raised until fewer than half of the nodes are still down, or an operator acknowledges the alarm.
public struct LossAlarm: Sendable {
    /// A node that is down and still holds replicas.
    public struct Loss: Hashable, Sendable {
        public var node: NodeID
        /// When the node went down, in milliseconds.
        public var since: Int

        public init(node: NodeID, since: Int) {
            self.node = node
            self.since = since
        }
    }

    public enum Change: Hashable, Sendable {
        case raised([NodeID])
        case cleared
    }

    /// The time window in which failures count as simultaneous, in milliseconds. The window ends at the latest failure.
    public let window: Int
    /// The nodes that failed together, sorted by ID; empty while there is no alarm.
    public private(set) var nodes: [NodeID] = []
    private var ignored: Set<NodeID>

    /// - Parameter acknowledged: the value of `acknowledged` that an earlier process stored.
    public init(window: Int = 60_000, acknowledged: [NodeID] = []) {
        self.window = window
        ignored = Set(acknowledged)
    }

    /// The nodes whose failure was acknowledged, sorted by ID. They raise no alarm until they have been up again.
    public var acknowledged: [NodeID] { ignored.sorted() }

    public var isRaised: Bool { !nodes.isEmpty }

    /// Raises or clears the alarm, and returns the change, if any.
    /// - Parameters:
    ///   - losses: all nodes that are down and hold replicas.
    ///   - total: the number of nodes that are up or hold replicas.
    ///   - withoutHeartbeat: the nodes that have not sent a heartbeat yet, and may or may not be up.
    public mutating func step(losses: [Loss], total: Int, withoutHeartbeat: Set<NodeID> = []) -> Change? {
        let down = Set(losses.map(\.node))
        ignored = ignored.filter { down.contains($0) || withoutHeartbeat.contains($0) }
        if isRaised {
            guard 2 * nodes.count(where: down.contains) < total else { return nil }
            nodes = []
            return .cleared
        }
        let latest = losses.map(\.since).max() ?? 0
        let simultaneous = losses.filter { $0.since >= latest - window && !ignored.contains($0.node) }.map(\.node)
        // A single failure never raises the alarm: if one node is half of the cluster, no other node could take its
        // replicas anyway.
        guard simultaneous.count >= 2, 2 * simultaneous.count >= total else { return nil }
        nodes = simultaneous.sorted()
        return .raised(nodes)
    }

    /// Clears the alarm, because the operator accepts that the replicas of the failed nodes will be rebuilt. The same
    /// failures do not raise the alarm again.
    /// - Returns: `false` if there is no alarm.
    public mutating func acknowledge() -> Bool {
        guard isRaised else { return false }
        ignored.formUnion(nodes)
        nodes = []
        return true
    }
}
