import KVProtocols

/// Routes an operation through a peer (a relay) if this node has no link to the leader and the peer does.
///
/// A network split may separate just two nodes, or cut only one direction. The leader then correctly remains the
/// leader, and without detours this node could not reach the leader until the network recovers.
struct Detours {
    /// How long an operation waits for this node to learn of a leader before it is routed through a peer. An election
    /// normally finishes within this time.
    static let timeoutMilliseconds: UInt64 = 300
    private static let relayLifetimeMilliseconds: UInt64 = 5_000

    /// For each partition, a peer that recently knew its leader, and the time at which that entry expires.
    private var relays: [Int: (node: NodeID, until: UInt64)] = [:]

    mutating func recordRelay(_ node: NodeID, knowsLeaderOf partition: Int, now: UInt64) {
        relays[partition] = (node, now + Self.relayLifetimeMilliseconds)
    }

    var isEmpty: Bool { relays.isEmpty }

    /// The node that should forward the operation because this node cannot reach a leader; `nil` if the operation
    /// should wait instead.
    static func relayCandidate(for operation: PendingOperation, in view: some RoutingView) -> NodeID? {
        guard isAllowed(for: operation, in: view), let map = view.map, let since = operation.leaderlessSince,
            view.now >= since + timeoutMilliseconds
        else { return nil }
        let otherReplicas = map.partitions[Int(operation.partition.rawValue)].members.filter { $0 != view.me }
        // With a link to every replica, this node would learn of a leader directly.
        return otherReplicas.allSatisfy(view.isConnected) ? nil : otherReplicas.first(where: view.isConnected)
    }

    /// The peer that recently knew the leader and should forward the operation; `nil` once this node can reach the
    /// leader itself.
    mutating func relay(for operation: PendingOperation, leaderHint: NodeID?, in view: some RoutingView) -> NodeID? {
        let index = Int(operation.partition.rawValue)
        guard let (node, until) = relays[index], until > view.now, Self.isAllowed(for: operation, in: view) else {
            return nil
        }
        let leader = if case .follower(let leader) = view.role(in: operation.partition) { leader } else { leaderHint }
        guard view.isConnected(node), leader.map({ !view.isConnected($0) && $0 != view.me }) ?? true else {
            relays[index] = nil
            return nil
        }
        return node
    }

    private static func isAllowed(for operation: PendingOperation, in view: some RoutingView) -> Bool {
        operation.origin.isClient && view.map != nil
    }
}
