import KVDocuments
import KVProtocols
import Testing

@testable import KVController

/// Nodes that are not members claim a newer map, and the only replica of partition 0.
@Suite struct VettingTests {
    enum Kind: CaseIterable { case withdrawn, expired, removed, unused, forgotten }

    private static let token = TokenLedger.Token(name: "ghost", sha256: "00", rights: "admin", prefix: "")

    /// Returns the impostor's name.
    private func addImpostor(_ kind: Kind, to cluster: inout CoreCluster) throws -> String {
        let name = kind == .removed ? "worker4" : "ghost"
        if kind == .removed {
            try cluster.core.remove(name)
            try cluster.run(15_000)
            cluster.fake.nodes.removeLast()
        } else if kind != .forgotten {
            _ = try cluster.core.invite(name, seconds: kind == .expired ? 1 : 600)
            if kind == .withdrawn { try cluster.core.remove(name) }
            try cluster.run(1_000)
        }
        var forged = try #require(cluster.core.clusterMap)
        let alone = Membership(
            epoch: 1_000, members: [NodeID(99)], previous: nil, joined: [.init(node: NodeID(99), epoch: 1)])
        (forged.epoch, forged.partitions[0]) = (1_000, alone)
        forged.nodes.append(
            NodeInfo(id: NodeID(99), name: name, address: "h:1", peerAddress: "h:2", incarnation: 7, boot: 1))
        var node = FakeCluster.process(name, 9)
        node.adjust = { [map = forged] in
            ($0.node, $0.cluster, $0.mapEpoch, $0.incarnation) = (NodeID(99), map.cluster, map.epoch, 7)
            $0.ticket = JoinTicket(cluster: map.cluster, invitation: 1)
            $0.tokens = TokenReport(digest: "", saved: true, ledger: TokenLedger(tokens: [Self.token]))
            $0.holdings?.map = map
            $0.holdings?.partitions = [.init(partition: PartitionID(0), membership: alone, ballot: 1, hasRecords: true)]
        }
        cluster.fake.nodes.append(node)
        return name
    }

    @Test(arguments: Kind.allCases) func `an impostor node does not pause the controller`(kind: Kind) throws {
        var cluster = try CoreCluster()
        let name = try addImpostor(kind, to: &cluster)
        let before = cluster.core.clusterMap
        try cluster.run(3_000)
        let health = cluster.core.health()
        #expect(health.recoveryNeeded == false && cluster.core.clusterMap == before)
        #expect(
            health.notes.contains { $0.contains("are ignored: \(name)") }
                == [.unused, .forgotten].contains(kind))
        #expect(cluster.core.view.state.tokens == nil)
        _ = try cluster.core.invite("other", seconds: 5)
    }

    @Test(arguments: [Kind.withdrawn, .expired, .removed])
    func `recovery automatically excludes a withdrawn, expired or removed name`(kind: Kind)
        throws
    {
        var cluster = try CoreCluster()
        let name = try addImpostor(kind, to: &cluster)
        try cluster.run(1_000)
        let result = try cluster.recover(RecoveryRequest(restored: ["worker1"]))
        #expect(result.done && result.incomplete == [] && result.nodes.first { $0.name == name }?.state == .excluded)
        try cluster.run(3_000)
        try expectOutside(name, of: cluster)
    }

    @Test(arguments: Kind.allCases) func `if the state is lost, the operator must decide about an unverified node`(
        kind: Kind
    ) throws {
        var cluster = try CoreCluster()
        let name = try addImpostor(kind, to: &cluster)
        cluster.fake.settings.nodes.removeAll { $0 == name }
        try cluster.loseController()
        try cluster.run(1_000)
        let plan = try cluster.recover(RecoveryRequest(isDryRun: true))
        #expect(plan.incomplete == [0] && plan.nodes.first { $0.name == name }?.state == .unverified)
        #expect(!cluster.core.reachableNodes().contains { $0.name == name })
        var request = RecoveryRequest(acceptsLoss: true)
        #expect(
            #expect(throws: ControllerError.self) { try cluster.recover(request) }?.message.contains("--exclude")
                == true)
        (request.acceptsLoss, request.excluded) = (false, [name])
        #expect(try cluster.recover(request).incomplete == [])
        try cluster.run(3_000)
        try expectOutside(name, of: cluster)
    }

    @Test func `recovery uses the members' maps to distrust a removed node that is still configured`() throws {
        var cluster = try CoreCluster()
        let name = try addImpostor(.removed, to: &cluster)
        try cluster.loseController()
        try cluster.run(1_000)
        let plan = try cluster.recover(RecoveryRequest(isDryRun: true))
        #expect(plan.nodes.map(\.state) == [.responded, .responded, .responded, .unverified])
        var request = RecoveryRequest()
        request.excluded = [name]
        #expect(try cluster.recover(request).done)
        try cluster.run(3_000)
        #expect(cluster.core.health().recoveryNeeded == false && cluster.core.clusterMap?.node(named: name) == nil)
    }

    @Test func `joined nodes that outlive all configured ones are included by name`() throws {
        var cluster = try CoreCluster()
        for (index, name) in ["extra1", "extra2"].enumerated() {
            let id = UInt64(try cluster.core.invite(name, seconds: 60).invitation!)!
            var node = FakeCluster.process(name, 4 + index)
            node.adjust = { [cluster = cluster.core.clusterID] in
                $0.ticket = JoinTicket(cluster: cluster, invitation: id)
            }
            cluster.fake.nodes.append(node)
        }
        try cluster.run(15_000)
        try cluster.loseController()
        for index in 0..<4 { cluster.fake.nodes[index].isUp = false }
        try cluster.run(1_000)
        var request = RecoveryRequest(acceptsLoss: true)
        #expect(
            #expect(throws: ControllerError.self) { try cluster.recover(request) }?.message.contains("extra1, extra2")
                == true)
        request.included = ["extra1"]
        #expect(try cluster.recover(request).done)
        #expect(cluster.core.clusterMap?.nodes.map(\.name) == ["extra1", "extra2"])
    }

    @Test(arguments: [true, false]) func `an unverified node that goes silent stays in the plan`(responds: Bool) throws
    {
        var cluster = try CoreCluster()
        let name = try addImpostor(.forgotten, to: &cluster)
        try cluster.loseController()
        try cluster.run(1_000)
        // The round lasts until its timeout, because a member is silent too.
        cluster.fake.nodes[3].isUp = false
        try cluster.core.beginRecovery(RecoveryRequest(isDryRun: true))
        if responds { try cluster.run(1_000) }
        cluster.fake.nodes[4].isUp = false
        try cluster.run(5_000)
        let plan = try #require(try cluster.core.pollRecovery())
        #expect(plan.incomplete.contains(0) && plan.nodes.first { $0.name == name }?.state == .unverified)
    }

    @Test func `recovery rejects an included node whose ballot is near the counter limit`() throws {
        var cluster = try CoreCluster()
        let name = try addImpostor(.forgotten, to: &cluster)
        let forge = cluster.fake.nodes[4].adjust
        cluster.fake.nodes[4].adjust = {
            forge(&$0)
            if $0.holdings != nil { $0.holdings?.partitions[0].ballot = CounterRange.limit - 1 }
        }
        try cluster.run(1_000)
        let before = cluster.core.clusterMap
        var request = RecoveryRequest(acceptsLoss: true)
        request.included = [name]
        let error = #expect(throws: ControllerError.self) { try cluster.recover(request) }
        #expect(error?.message.contains("near its limit") == true && cluster.core.clusterMap == before)
    }

    @Test func `the last node ID is not assigned`() throws {
        let fake = try FakeCluster(four)
        var state = ControllerState(cluster: 1, name: "")
        state.nextNode = .max - 1
        let store = try StateStore(
            ControllerStore(backend: FakeBackend()), initial: state, logger: FakeCluster.silent, clock: fake.clock.clock
        )
        let registry = NodeRegistry(
            store: store, monitor: NodeMonitor(settings: fake.settings, store: store, clock: fake.clock.clock))
        #expect(try registry.reserveID() == NodeID(.max - 1))
        #expect(#expect(throws: ControllerError.self) { try registry.reserveID() }?.code == .conflict)
    }

    private func expectOutside(_ name: String, of cluster: CoreCluster) throws {
        let map = try #require(cluster.core.clusterMap)
        #expect(map.node(named: name) == nil && !map.partitions.contains { $0.contains(NodeID(99)) })
        #expect(cluster.core.health().recoveryNeeded == false)
        #expect(try cluster.core.heartbeat(cluster.heartbeat(cluster.fake.nodes.count - 1)).verdict == .refused)
        #expect(cluster.core.view.state.tokens?.tokens.contains(Self.token) != true)
    }
}
