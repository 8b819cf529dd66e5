import KVProtocols
import KVReplication
import KVTransport

/// Detours: operations whose leader this node has no link to are forwarded by a peer that has one.
///
/// A network partition may separate two nodes only, or cut one direction. The leader then rightly goes on leading, and
/// without detours this node could not reach it for as long as that lasts.
struct Detours {
    /// How long a partition may be without a known leader here before peers are asked for one: an election is over by
    /// then.
    static let timeoutMilliseconds: UInt64 = 300
    private static let memoryMilliseconds: UInt64 = 5_000

    /// The nodes that recently knew the leader of a partition.
    private var known: [Int: (node: NodeID, until: UInt64)] = [:]

    mutating func note(_ node: NodeID, knowsLeaderOf partition: Int, now: UInt64) {
        known[partition] = (node, now + Self.memoryMilliseconds)
    }

    func node(for partition: Int, now: UInt64) -> NodeID? {
        known[partition].flatMap { $0.until > now ? $0.node : nil }
    }

    var isEmpty: Bool { known.isEmpty }

    mutating func forget(_ partition: Int) { known[partition] = nil }
}

extension NodeCore {
    /// The node that should forward the operation, as this one can reach no leader; `nil` when it should wait instead.
    func detour(for operation: PendingOperation) -> NodeID? {
        guard mayTakeDetour(operation), let map else { return nil }
        let index = Int(operation.partition.rawValue)
        guard let since = operation.waitingSince, now >= since + Detours.timeoutMilliseconds else { return nil }
        let members = map.partitions[index].members
        // With a link to every member this node would learn of a leader by itself.
        guard members.contains(where: { $0 != identity.node && !connected.contains($0) }) else { return nil }
        return members.first { $0 != identity.node && connected.contains($0) }
    }

    /// The node that recently knew the leader, as long as this node can't ask the leader itself.
    func knownDetour(for operation: PendingOperation) -> NodeID? {
        let index = Int(operation.partition.rawValue)
        guard let node = detours.node(for: index, now: now), mayTakeDetour(operation) else { return nil }
        let machine = replicas[index]?.machine
        let leader = machine?.isMember == true ? machine?.leader : leaderHints[index]
        guard connected.contains(node), leader.map({ !connected.contains($0) && $0 != identity.node }) ?? true else {
            detours.forget(index)
            return nil
        }
        return node
    }

    private func mayTakeDetour(_ operation: PendingOperation) -> Bool {
        guard case .client = operation.origin else { return false }
        return map.map { $0.level >= ClusterLevel.detours } ?? false
    }

    /// Forwards an operation by way of another node, which answers as a leader would.
    func sendOver(_ node: NodeID, _ id: UInt64, _ operation: consuming PendingOperation) {
        detours.note(node, knowsLeaderOf: Int(operation.partition.rawValue), now: now)
        operation.stage = .forwarded(node)
        counters.forwarded += 1
        let left = UInt32(min(max(operation.deadline, now + 1) - now, 3_600_000))
        let request = PeerRequest.detour(operation.partition, operation.operation, timeoutMilliseconds: left)
        operations.all[id] = operation
        post(.request(id: id, request), to: node)
    }
}
