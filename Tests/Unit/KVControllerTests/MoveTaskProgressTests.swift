import KVDocuments
import KVProtocols
import Testing

@testable import KVController

@Suite struct MoveTaskProgressTests {
    @Test func `work that is not moving has no estimate`() throws {
        let (done, left) = (Membership(initial: [NodeID(2), NodeID(3)]), Membership(initial: [NodeID(1), NodeID(2)]))
        let work = MoveTask(.repair, node: NodeID(1), name: "worker1", partitions: 2, now: 0, wall: 0)
        func estimate(_ second: Membership) -> Int? {
            let map = ClusterMap(
                cluster: 7, name: "test", epoch: 1, policy: .standard, nodes: [], partitions: [done, second])
            return MoveTaskProgress(speed: MoveSpeed(), waitingMoveCount: 0).document(work, map, now: 10_000).msLeft
        }
        #expect(estimate(try #require(left.moving(to: done.members))) == 10_000)
        #expect(estimate(left) == nil)
    }
}
