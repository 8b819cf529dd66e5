import KVDocuments
import KVProtocols
import Testing

@testable import KVController

@Suite struct FailedStorageRecoveryTests {
    private var cluster: CoreCluster

    init() throws { cluster = try CoreCluster() }

    private mutating func failStorage(_ indexes: Int...) throws {
        for index in indexes {
            cluster.fake.nodes[index].adjust = { $0.health = Heartbeat.Health(ok: false, reasons: ["storage failed"]) }
        }
        try cluster.run(1_000)
    }

    @Test mutating func `running nodes with failed storage are planned like stopped ones`() throws {
        var stopped = try CoreCluster()
        try stopped.fake.stop("worker1", "worker2")
        try stopped.run(1_000)
        let expected = try stopped.recover(RecoveryRequest(isDryRun: true))
        try failStorage(0, 1)
        #expect(
            cluster.core.health().advice?.map(\.when) == [
                .lacksSnapshot, .storageIsBroken, .storageIsBroken, .dataIsGone,
            ])
        let plan = try cluster.recover(RecoveryRequest(isDryRun: true))
        #expect(!plan.incomplete.isEmpty && plan.incomplete == expected.incomplete)
        #expect(plan.nodes.filter { $0.failed == true }.map(\.name) == ["worker1", "worker2"])
        #expect(plan.advice?.first?.when == .lacksSnapshot)
        #expect(throws: ControllerError.self) { try cluster.recover(RecoveryRequest()) }
        #expect(try cluster.recover(RecoveryRequest(acceptsLoss: true)).done)
        #expect(cluster.core.clusterMap?.dropped?.map(\.name) == ["worker1", "worker2"])
    }

    @Test mutating func `without a trusted map, an unverified node without records can supply one`() throws {
        try failStorage(0, 1, 2)
        cluster.fake.nodes[3].adjust = { $0.holdings?.partitions = [] }
        cluster.fake.settings.nodes.removeAll { $0 == "worker4" }
        try cluster.loseController()
        try cluster.run(1_000)
        var request = RecoveryRequest(acceptsLoss: true)
        var error = #expect(throws: ControllerError.self) { try cluster.recover(request) }
        #expect(error?.message.contains("verified as members: worker4. ") == true)
        request.included = ["worker1"]
        error = #expect(throws: ControllerError.self) { try cluster.recover(request) }
        #expect(error?.message.hasPrefix("The storage of worker1 has failed") == true)
        request.included = ["worker4"]
        #expect(try cluster.recover(request).done)
    }

    @Test(arguments: ["no member with working storage", "every node that responded is excluded", "no node responded"])
    mutating func `a recovery without a usable node says why, and changes no replica`(reason: String) throws {
        var request = RecoveryRequest(acceptsLoss: true)
        switch reason {
        case "no member with working storage": try failStorage(0, 1, 2, 3)
        case "no node responded": try cluster.fake.stop("worker1", "worker2", "worker3", "worker4")
        default:
            try cluster.fake.stop("worker1", "worker2", "worker3")
            request.excluded = ["worker4"]
        }
        try cluster.run(1_000)
        let before = try #require(cluster.core.clusterMap).partitions.map(\.members)
        let error = #expect(throws: ControllerError.self) { try cluster.recover(request) }
        #expect(error?.message.hasPrefix("Cannot recover: " + reason) == true, "\(String(describing: error))")
        #expect(cluster.core.clusterMap?.partitions.map(\.members) == before)
    }

    @Test mutating func `a failed node that is stopped gets the steps to return`() throws {
        try failStorage(0)
        #expect(cluster.core.health().advice?.first?.when == .storageIsBroken)
        try cluster.fake.stop("worker1")
        try cluster.run(5_000)
        #expect(cluster.core.health().advice?.first?.when == .canReturn)
    }

    @Test mutating func `a node that cannot store the fence on its full disk is not dropped`() throws {
        try failStorage(0, 1)
        cluster.fake.nodes[2].adjust = {
            $0.isFull = true
            if $0.holdings?.fence != 0 { $0.holdings = nil }
        }
        let error = #expect(throws: ControllerError.self) { try cluster.recover(RecoveryRequest(acceptsLoss: true)) }
        #expect(error?.message.contains("the data of worker3 is intact") == true)
        #expect(cluster.core.clusterMap?.dropped == nil)
    }
}
