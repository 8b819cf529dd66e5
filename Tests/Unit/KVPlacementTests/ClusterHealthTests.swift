import KVPlacement
import KVProtocols
import Testing

@Suite struct ClusterHealthTests {
    private static let policies = (1...5).flatMap { n in
        (1...n).flatMap { w in (1...n).compactMap { try? ReplicationPolicy(replicas: n, write: w, read: $0) } }
    }
    private let ids = (1...6 as ClosedRange<UInt32>).map { NodeID($0) }

    private func health(
        _ membership: Membership, down: Set<NodeID> = [], zones: [String] = [], leader: MovePlanner.LeaderStatus? = nil,
        _ change: (inout [NodeID: ClusterHealth.Node]) -> Void = { _ in }
    ) -> ClusterHealth {
        var nodes: [NodeID: ClusterHealth.Node] = [:]
        for (index, id) in ids.enumerated() {
            nodes[id] = ClusterHealth.Node(zone: zones.dropFirst(index).first ?? zones.last ?? "")
            nodes[id]?.isUp = !down.contains(id)
        }
        change(&nodes)
        return ClusterHealth(partitions: [membership], policy: .standard, nodes: nodes, leaders: [leader])
    }

    private func subsets<Element>(of all: [Element]) -> [Set<Element>] {
        all.reduce([[]]) { sets, element in sets + sets.map { $0.union([element]) } }
    }

    /// Each policy, alone and during a change to a few others.
    private func memberships(of policy: ReplicationPolicy) -> [Membership] {
        let stable = Membership(initial: Array(ids.prefix(policy.replicas)), quorum: policy.quorum)
        let others = stride(from: policy.write, to: Self.policies.count, by: 7).map { Self.policies[$0] }
        return [stable] + others.compactMap { stable.moving(to: Array(ids.suffix($0.replicas)), quorum: $0.quorum) }
    }

    @Test(arguments: policies) func `the failure tolerance matches the worst-case combination of failures`(
        policy: ReplicationPolicy
    ) {
        let zones = ["a", "a", "b", "c", "d", "d"]
        for membership in memberships(of: policy) {
            for down in [[], [ids[0]]] as [Set<NodeID>] {
                func stops(_ more: Set<NodeID>) -> Bool {
                    !membership.canWork(with: Set(ids).subtracting(down).subtracting(more), policy: .standard)
                }
                let nodes = subsets(of: ids).filter(stops).map(\.count).min()!
                let places = subsets(of: ["a", "b", "c", "d"]).filter { lost in
                    stops(Set(zip(ids, zones).filter { lost.contains($1) }.map(\.0)))
                }.map(\.count).min()!
                let health = health(membership, down: down, zones: zones)
                #expect(health.tolerance(0).nodeFailures == max(0, nodes - 1), "\(membership) \(down)")
                #expect(health.tolerance(0).zoneFailures == max(0, places - 1), "\(membership) \(down)")
                #expect((health.criticalZone(0) != nil) == (places == 1 && nodes > 1), "\(membership) \(down)")
                #expect(health.partition(0).servesWrites == (nodes > 0))
            }
        }
    }

    @Test(arguments: policies) func `writes survive the tolerated failures, whichever disks are full`(
        policy: ReplicationPolicy
    ) {
        let (members, zones) = (Array(ids.prefix(policy.replicas)), ["a", "a", "b", "c", "d", "d"])
        let membership = Membership(initial: members, quorum: policy.quorum)
        for full in subsets(of: members) {
            func state(down: Set<NodeID>) -> ClusterHealth {
                health(membership, down: down, zones: zones) { nodes in for id in full { nodes[id]?.isDiskFull = true }
                }
            }
            let fatal = subsets(of: members).filter { !state(down: $0).partition(0).servesWrites }
            let places = fatal.map { down in Set(zip(ids, zones).filter { down.contains($0.0) }.map(\.1)).count }
            let tolerance = state(down: []).tolerance(0)
            #expect(tolerance.nodeFailures == max(0, fatal.map(\.count).min()! - 1), "\(full)")
            #expect(tolerance.zoneFailures == max(0, places.min()! - 1), "\(full)")
        }
    }

    @Test(arguments: policies) func `survivors are complete unless the failed replicas could have acknowledged a write`(
        policy: ReplicationPolicy
    ) {
        for membership in memberships(of: policy) {
            for down in subsets(of: ids) {
                let sets = [(membership.members, membership.quorum), (membership.previous, membership.previousQuorum)]
                let isAtRisk = sets.contains { set, quorum in
                    set.map { down.intersection($0).count >= quorum!.write } == true
                }
                #expect((health(membership, down: down).survivingData(of: membership, in: 0) == .uncertain) == isAtRisk)
            }
        }
    }

    @Test func `without a write quorum only a synced leader serves reads`() {
        let membership = Membership(initial: Array(ids.prefix(3)), quorum: Quorum(write: 3, read: 1))
        for isSynced in [true, false] {
            let leader = MovePlanner.LeaderStatus(epoch: 1, isSynced: isSynced, node: ids[0])
            let partition = health(membership, down: [ids[2]], leader: leader) {
                $0[ids[0]]?.ledPartitions = isSynced ? [0] : []
            }.partition(0)
            #expect(
                (partition.servesReads, partition.servesWrites, partition.completeReplicaCount) == (isSynced, false, 2))
        }
    }

    @Test func `full disks stop writes but keep the quorum`() {
        let leader = MovePlanner.LeaderStatus(epoch: 1, isSynced: true, node: ids[0])
        for full in 0...3 {
            let partition = health(Membership(initial: Array(ids.prefix(3))), leader: leader) { nodes in
                for id in ids.prefix(full) { nodes[id]?.isDiskFull = true }
            }.partition(0)
            #expect(partition.hasQuorum && partition.servesReads && partition.servesWrites == (full < 2))
        }
    }

    @Test func `nested zones count at the outermost level that differs, and the narrowest critical one is named`() {
        let membership = Membership(initial: Array(ids.prefix(3)))
        #expect(health(membership, zones: ["eu/a", "eu/b", "eu/c"]).tolerance(0).zoneFailures == 1)
        #expect(health(membership, zones: ["one"]).tolerance(0).zoneFailures == nil)
        #expect(health(membership).tolerance(0).zoneFailures == nil)
        #expect(health(membership, zones: ["eu/a", "eu/b", "us/c"]).criticalZone(0) == "eu")
        #expect(health(membership, zones: ["eu/a", "eu/a", "us/c"]).criticalZone(0) == "eu/a")
    }
}
