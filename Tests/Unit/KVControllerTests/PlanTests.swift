import KVDocuments
import KVEssentials
import KVProtocols
import Testing

@testable import KVController

/// The losses that a recovery plan reports.
@Suite struct PlanTests {
    private let rehearsal = RecoveryRequest(isDryRun: true)

    @Test func `partitions without a replica are lost, and a restore is advised for only those`() throws {
        var cluster = try CoreCluster()
        let map = try #require(cluster.core.clusterMap)
        try cluster.fake.stop("worker2", "worker3", "worker4")
        try cluster.run(5_000)
        let plan = try cluster.recover(rehearsal)
        let expected = map.partitions.indices.filter { !map.partitions[$0].contains(NodeID(1)) }
        #expect(plan.lost == expected && !expected.isEmpty && plan.incomplete.count == 8)
        #expect(PlanAdvice(plan, rehearsal).lossDescriptions.count == 2)
        let restore = try cluster.recover(RecoveryRequest(acceptsLoss: true)).advice?.last
        let list = Wording.ranges(expected, separator: ",")
        #expect(restore?.commands.map(\.run) == ["kv snapshot restore --partitions \(list) FILE"])
        try cluster.run(5_000)
        let time = try #require(cluster.core.health().lost?.at)
        let restores = [
            (expected, "mode=keep prefix=a"), (expected, "mode=keep partitions=\(expected[0])"),
            (Array(expected.dropFirst()), "mode=keep partitions=0-7"),
        ]
        for (lost, target) in restores {
            #expect(cluster.core.health().advice?.contains(Advice.restoreSnapshotStep(lost, lostAt: time)) == true)
            let record = AuditRecord(
                id: target, timeMs: 1, action: "snapshot.restore_end", target: target, token: nil, client: "", via: nil,
                outcome: "ok")
            #expect(cluster.core.record(record))
        }
        #expect(cluster.core.health().advice?.contains { $0.when == .hasBackup } == false)
    }

    @Test func `a plan that has changed is rejected, and changes nothing`() throws {
        var cluster = try CoreCluster()
        try cluster.fake.stop("worker2", "worker3")
        try cluster.run(5_000)
        var request = RecoveryRequest(acceptsLoss: true)
        request.plan = try cluster.recover(rehearsal).plan
        try cluster.fake.stop("worker4")
        try cluster.run(5_000)
        let before = cluster.core.clusterMap
        let error = #expect(throws: ControllerError.self) { try cluster.recover(request) }
        #expect(error?.message.hasPrefix("The current plan has another ID") == true)
        #expect(cluster.core.clusterMap == before && cluster.fake.nodes.allSatisfy { $0.fence == 0 })
        request.plan = try cluster.recover(rehearsal).plan
        #expect(try cluster.recover(request).done)
    }

    @Test func `a plan states its assumption, or expects loss everywhere if a node was dropped`() throws {
        var cluster = try CoreCluster()
        try cluster.fake.stop("worker1")
        try cluster.loseController()
        try cluster.run(3_000)
        var plan = try cluster.recover(rehearsal)
        #expect(plan.incomplete.isEmpty && plan.assumption?.contains("no earlier recovery on worker1") == true)
        cluster.fake.nodes[1].adjust = {
            $0.leftBehind = LeftBehind(node: $0.node, witness: NodeID(1), mapEpoch: $0.mapEpoch, wasServing: false)
        }
        plan = try cluster.recover(rehearsal)
        #expect(plan.incomplete == Array(0..<8) && plan.leftBehind == ["worker2"] && plan.lost == nil)
    }

    @Test func `the advice explains a node to stop that is known only by its ID`() throws {
        var cluster = try CoreCluster()
        try cluster.fake.stop("worker2", "worker3")
        try cluster.run(5_000)
        var plan = try cluster.recover(rehearsal)
        #expect(PlanAdvice(plan, rehearsal).noteOnNodesListedByID == nil)
        plan.nodesToStop.append("node 7")
        let step = try #require(PlanAdvice(plan, rehearsal).stepsBeforeRecovery().last)
        #expect(step.nodes == ["worker2", "worker3"] && step.text.contains("node 7: a number is the former ID"))
    }

    @Test(arguments: [
        ("/var/lib/kv", "/var/lib/kv"), ("", "''"), ("a b", "'a b'"), ("$(x)", "'$(x)'"), ("~", "'~'"),
        ("it's", #"'it'\''s'"#), ("'\u{301}", "''\\''\u{301}'"),
    ])
    func `a path in a command is quoted as one shell word`(text: String, word: String) {
        #expect(Array(Wording.shellQuoted(text).utf8) == Array(word.utf8))
    }
}
