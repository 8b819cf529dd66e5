import KVPlacement
import KVProtocols
import Testing

@testable import KVController

@Suite struct SystemPlannerTests {
    /// One letter per node, numbered from 1: up, down, lost or emptying (draining).
    private func next(
        _ states: String, from members: [UInt32], zones: [String] = [], synced: Bool = true, isolates: Bool = false
    )
        -> Membership?
    {
        let nodes = states.enumerated().map { index, state in
            var node = MovePlanner.Node(
                id: NodeID(UInt32(index + 1)), zone: zones.isEmpty ? "" : zones[index],
                condition: state == "l" ? .lost : state == "d" ? .down : .up, isDraining: state == "e")
            node.requiresDistinctZone = isolates
            return node
        }
        let leader = Heartbeat.Leading(
            partition: .system, ballot: Ballot(counter: 1, node: NodeID(1)), epoch: 1, synced: synced, lagging: [])
        return SystemPlanner(nodes: nodes).nextMembership(
            from: Membership(initial: members.map { NodeID($0) }), leader: leader, isHalted: false)
    }

    @Test(
        arguments: [("uuuuuu", [1], [1, 3, 5]), ("uuuull", [1, 3, 5], nil), ("uuuulu", [1, 3, 5], [1, 3, 6])]
            as [(String, [UInt32], [UInt32]?)])
    func isolatedZonesCountAsOneNode(states: String, members: [UInt32], wanted: [UInt32]?) {
        let membership = next(states, from: members, zones: ["a", "a", "b", "b", "c", "c"], isolates: true)
        #expect(membership?.members.map(\.rawValue) == wanted)
    }

    @Test(
        arguments: [
            ("uu", [1], nil), ("uuu", [1], [1, 2, 3]), ("uuuu", [1, 2, 3], nil),
            ("uuuuu", [1, 2, 3], [1, 2, 3, 4, 5]),
            ("uudu", [1, 2, 3], nil), ("uulu", [1, 2, 3], [1, 2, 4]), ("uul", [1, 2, 3], nil),
            ("udluu", [1, 2, 3, 4, 5], [1, 4, 5]), ("euuu", [1, 2, 3], [2, 3, 4]), ("uue", [1, 2, 3], [1]),
            ("eu", [1], [2]), ("ed", [1], nil),
        ] as [(String, [UInt32], [UInt32]?)])
    func choosesReplicas(states: String, current: [UInt32], expected: [UInt32]?) {
        let membership = next(states, from: current)
        #expect(membership?.members.map(\.rawValue) == expected)
        #expect(membership?.quorum == expected.map { Quorum(write: $0.count / 2 + 1, read: $0.count / 2 + 1) })
        #expect(next(states, from: current, synced: false) == nil)
    }

    @Test func spreadsOverNestedZonesAndThenStaysStable() {
        let zones = ["a/1", "a/2", "b/1", "c/1"]
        #expect(next("uuuu", from: [1, 2, 3], zones: zones)?.members.map(\.rawValue) == [1, 3, 4])
        #expect(next("uuuu", from: [1, 3, 4], zones: zones) == nil)
    }
}
