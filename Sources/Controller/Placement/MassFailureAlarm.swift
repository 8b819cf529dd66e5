public import KVProtocols

/// Detects that at least half of the nodes have failed together. A network split or a power failure is then more likely
/// than so many broken machines, and moving replicas would needlessly overload the remaining nodes.
///
/// The alarm stays raised until those of `failedNodes` that are still down are fewer than half of all nodes, or an
/// operator acknowledges the alarm.
public struct MassFailureAlarm: Sendable {
    /// A node that is down and still holds replicas.
    public struct FailedNode: Hashable, Sendable {
        public var node: NodeID
        /// When the node went down, in milliseconds.
        public var failedAt: Int

        public init(node: NodeID, failedAt: Int) {
            self.node = node
            self.failedAt = failedAt
        }
    }

    public enum Change: Hashable, Sendable {
        case raised([NodeID])
        case cleared
    }

    /// The time window in which failures count as simultaneous, in milliseconds. The window ends at the latest failure.
    public let windowMilliseconds: Int
    /// The nodes that failed together, sorted by ID; empty while there is no alarm.
    public private(set) var failedNodes: [NodeID] = []
    private var acknowledgedSet: Set<NodeID>

    /// - Parameter acknowledgedNodes: the value of `acknowledgedNodes` that an earlier process stored.
    public init(windowMilliseconds: Int = 60_000, acknowledgedNodes: [NodeID] = []) {
        self.windowMilliseconds = windowMilliseconds
        acknowledgedSet = Set(acknowledgedNodes)
    }

    /// The nodes whose failure was acknowledged, sorted by ID. They raise no alarm until they have been up again.
    public var acknowledgedNodes: [NodeID] { acknowledgedSet.sorted() }

    public var isRaised: Bool { !failedNodes.isEmpty }

    /// Raises or clears the alarm, and returns the change, if any.
    /// - Parameters:
    ///   - downNodes: all nodes that are down and hold replicas.
    ///   - nodeCount: the number of nodes that are up or hold replicas.
    ///   - awaitingFirstHeartbeat: the nodes that have not sent a heartbeat yet, and may or may not be up.
    public mutating func step(downNodes: [FailedNode], nodeCount: Int, awaitingFirstHeartbeat: Set<NodeID> = [])
        -> Change?
    {
        let down = Set(downNodes.map(\.node))
        acknowledgedSet = acknowledgedSet.filter { down.contains($0) || awaitingFirstHeartbeat.contains($0) }
        if isRaised {
            guard 2 * failedNodes.count(where: down.contains) < nodeCount else { return nil }
            failedNodes = []
            return .cleared
        }
        let latest = downNodes.map(\.failedAt).max() ?? 0
        let simultaneous = downNodes.filter {
            $0.failedAt >= latest - windowMilliseconds && !acknowledgedSet.contains($0.node)
        }.map(\.node)
        // A single failure never raises the alarm: if one node is half of the cluster, no other node could take its
        // replicas anyway.
        guard simultaneous.count >= 2, 2 * simultaneous.count >= nodeCount else { return nil }
        failedNodes = simultaneous.sorted()
        return .raised(failedNodes)
    }

    /// Clears the alarm, because the operator accepts that the replicas of the failed nodes will be rebuilt. The same
    /// failures do not raise the alarm again.
    /// - Returns: `false` if there is no alarm.
    public mutating func acknowledge() -> Bool {
        guard isRaised else { return false }
        acknowledgedSet.formUnion(failedNodes)
        failedNodes = []
        return true
    }
}
