import KVDocuments
import KVProtocols
import Testing

@testable import KVController

/// worker1 and worker4 have recovered the cluster without worker2 and worker3.
@Suite struct DroppedNodeTests {
    private var cluster: CoreCluster
    private let old: ClusterMap

    init() throws {
        cluster = try CoreCluster()
        old = try #require(cluster.core.clusterMap)
        try cluster.fake.stop("worker2", "worker3")
        try cluster.run(5_000)
        #expect(try cluster.recover(RecoveryRequest(acceptsLoss: true)).done)
        try cluster.run(3_000)
    }

    @Test mutating func `the map lists a dropped node until it returns or is removed`() throws {
        #expect(cluster.core.clusterMap?.dropped?.map(\.name) == ["worker2", "worker3"])
        try cluster.core.remove("worker3")
        #expect(cluster.core.clusterMap?.dropped?.map(\.name) == ["worker2"])
        try cluster.fake.start("worker2")
        try cluster.run(2_000)
        #expect(cluster.core.clusterMap?.dropped == nil)
    }

    @Test(arguments: [false, true])
    func `a dropped node that has served keeps its identity until the operator chooses`(hasRestarted: Bool) throws {
        var heartbeat = cluster.heartbeat(1)
        if hasRestarted {
            (heartbeat.servedBoot, heartbeat.boot) = (heartbeat.boot + 1, heartbeat.boot + 2)
        } else {
            heartbeat.isServing = true
        }
        let reply = try cluster.core.heartbeat(heartbeat)
        #expect(reply.verdict == .refused && reply.isDropped == true && reply.node == heartbeat.node)
        let health = cluster.core.health()
        #expect(health.reasons.first?.hasPrefix("The cluster has two continuations: worker2") == true)
        #expect(health.verdict == .degraded && health.reasonCodes.first == .clusterSplit)
        let steps = try #require(health.advice)
        #expect(steps.prefix(2).map(\.when) == [.keepThisContinuation, .keepOtherContinuation])
        #expect(steps.prefix(2).allSatisfy { $0.nodes == ["worker2"] && $0.text.contains("worker1, worker4") })
        #expect(!steps.contains { $0.when == .canReturnAsNew })
    }

    @Test func `a dismissal covers only the nodes that had split off`() throws {
        func serve(_ index: Int) throws -> HeartbeatReply {
            var heartbeat = cluster.heartbeat(index)
            heartbeat.isServing = true
            return try cluster.core.heartbeat(heartbeat)
        }
        #expect(throws: ControllerError.self) { try cluster.core.dismissSplit() }
        _ = try serve(1)
        #expect(try cluster.core.dismissSplit() == ["worker2"])
        #expect(try serve(1).verdict == .refused, "a new identity would move its data aside")
        let health = cluster.core.health()
        #expect(!health.reasonCodes.contains(.clusterSplit))
        #expect(health.notes.contains { $0.contains("two continuations") })
        #expect(health.advice?.first?.when == .canReturnAsNew)
        _ = try serve(2)
        #expect(cluster.core.health().reasonCodes.contains(.clusterSplit))
    }

    @Test mutating func `a recovery run on a dropped node is reported as a split, and stops nothing`() throws {
        let members = try #require(cluster.core.clusterMap?.nodes.map(\.id))
        var heartbeat = cluster.heartbeat(1)
        (heartbeat.mapEpoch, heartbeat.dropped) = (90_000_000, members)
        for _ in 0..<10 {
            #expect(throws: ControllerError.self) { try cluster.core.heartbeat(heartbeat) }
            try cluster.run(500)
        }
        let health = cluster.core.health()
        #expect(!health.recoveryNeeded && health.verdict != .failed)
        #expect(health.reasonCodes.contains(.clusterSplit))
        try cluster.core.remove("worker3")
    }

    @Test mutating func `a dropped node can be removed only after it has stopped serving separately`() throws {
        func removals() -> [[String]]? {
            cluster.core.health().advice?.filter { $0.when == .willNotReturn }.map(\.nodes)
        }
        var heartbeat = cluster.heartbeat(1)
        heartbeat.isServing = true
        _ = try cluster.core.heartbeat(heartbeat)
        #expect(removals() == [["worker3"]])
        let error = #expect(throws: ControllerError.self) { try cluster.core.remove("worker2") }
        #expect(error?.code == .conflict && cluster.core.clusterMap?.droppedNode(named: "worker2") != nil)
        try cluster.run(6_000)
        #expect(removals() == [["worker2"], ["worker3"]])
        try cluster.core.remove("worker2")
    }

    @Test mutating func `partitions that lack a node are not reported as synchronizing`() throws {
        try cluster.run(20_000)
        #expect(cluster.core.clusterMap?.partitions.contains(where: \.isJoint) == false)
        #expect(try cluster.core.policy().pending?.hasSuffix("Bring one back, or add one") == true)
    }

    @Test func `only a member at its own address is a witness`() {
        var heartbeat = cluster.heartbeat(0)
        #expect(old.isTrustedWitness(heartbeat))
        heartbeat.peerAddress = "elsewhere:1"
        #expect(!old.isTrustedWitness(heartbeat))
        heartbeat = cluster.heartbeat(0)
        heartbeat.node = NodeID(77)
        #expect(!old.isTrustedWitness(heartbeat))
    }

    @Test func `evidence of a drop is voided by a new ID, the witness's removal or a completed recovery`() {
        let evidence = LeftBehind(node: NodeID(2), witness: NodeID(1), mapEpoch: old.epoch, wasServing: false)
        #expect(evidence.applies(for: NodeID(2), map: old, fence: 0))
        #expect(!evidence.applies(for: NodeID(9), map: old, fence: 0))
        var map = old
        map.nodes.removeAll { $0.id == NodeID(1) }
        #expect(!evidence.applies(for: NodeID(2), map: map, fence: 0))
        map = old
        #expect(evidence.applies(for: NodeID(2), map: map, fence: 5_000_000), "the recovery has only begun")
        map.epoch = 5_000_000
        #expect(!evidence.applies(for: NodeID(2), map: map, fence: 5_000_000))
    }
}
