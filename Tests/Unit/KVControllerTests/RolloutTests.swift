import KVDocuments
import KVProtocols
import Testing

@testable import KVController

/// When a node that has started lets a rolling restart continue. The cluster has four nodes and three replicas.
@Suite struct RolloutTests {
    private var cluster: CoreCluster

    init() throws { cluster = try CoreCluster() }

    /// The response to a node, whose predecessor is restarted next.
    private func obstacle(_ index: Int) throws -> String? {
        var heartbeat = cluster.heartbeat(index)
        heartbeat.rollout = RolloutQuery(next: index == 0 ? nil : four[index - 1])
        return try #require(cluster.core.heartbeat(heartbeat).rollout).obstacle
    }

    private mutating func lose(_ index: Int) throws {
        cluster.fake.nodes[index].isUp = false
        try cluster.run(cluster.fake.settings.failAfterMilliseconds + 1_000)
    }

    @Test func everyNodeOfAHealthyClusterPassesTheRolloutCheck() throws {
        for index in four.indices { #expect(try obstacle(index) == nil) }
        #expect(try cluster.core.heartbeat(cluster.heartbeat(0)).rollout == nil)
    }

    @Test mutating func theStatusNamesAnObstacleBeforeItIsAFault() throws {
        #expect(cluster.core.health().stopObstacle == nil)
        let peer = cluster.fake.nodes[2].id
        cluster.fake.nodes[0].adjust = { $0.unreachable = [peer] }
        try cluster.run(500)
        let health = cluster.core.health()
        #expect(health.verdict == .ok && health.stopObstacle == "worker1 and worker3 are not connected")
        #expect(try obstacle(2) == "this node and worker1 are not connected")
    }

    @Test mutating func aWipedNodeWaitsUntilItsOldReplicasAreReplaced() throws {
        let old = cluster.fake.nodes[0].id
        cluster.fake.syncAfter = .max
        try lose(0)
        cluster.fake.nodes[0].empty(incarnation: 77)
        cluster.fake.nodes[0].isUp = true
        try cluster.run(8_000)
        #expect(try obstacle(0)?.contains("lost its data") == true)
        // Stopping the wiped node again does no harm, but stopping any other does.
        #expect(try obstacle(2)?.contains("worker2 cannot stop") == true)
        #expect(try obstacle(1)?.contains("cannot stop") != true)
        cluster.fake.syncAfter = 0
        try cluster.run(10_000)
        #expect(cluster.core.clusterMap?.partitions.contains { $0.contains(old) } == false)
        for index in four.indices { #expect(try obstacle(index) == nil) }
    }

    @Test(arguments: 0..<4) mutating func aMissingNodeBlocksOnlyTheStopsThatWouldCostAQuorum(missing: Int) throws {
        try lose(missing)
        for index in four.indices where index != missing {
            let isHarmless = index == 0 || index - 1 == missing
            #expect((try obstacle(index) == nil) == isHarmless, "node \(index)")
        }
    }

    @Test mutating func aMissingNodeThatHasBeenReplacedBlocksNothing() throws {
        try lose(0)
        try cluster.run(30_000)
        for index in 1..<4 { #expect(try obstacle(index) == nil) }
    }

    @Test mutating func replicasThatAreBeingAddedAreAwaited() throws {
        cluster.fake.syncAfter = .max
        try cluster.core.setPolicy(ReplicationPolicy(replicas: 4, write: 3, read: 2))
        try cluster.run(2_000)
        #expect(try obstacle(3)?.contains("replicas are being added") == true)
        cluster.fake.syncAfter = 0
        try cluster.run(10_000)
        #expect(try obstacle(3) == nil)
    }

    /// The response to a node that has started, if any other may be restarted next.
    private func obstacleInAnyOrder(_ index: Int) throws -> String? {
        var heartbeat = cluster.heartbeat(index)
        heartbeat.rollout = RolloutQuery(next: RolloutQuery.anyNode)
        defer { _ = try? cluster.core.heartbeat(cluster.heartbeat(index)) }
        return try #require(cluster.core.heartbeat(heartbeat).rollout).obstacle
    }

    @Test(arguments: 0..<4) mutating func inAnUnorderedRolloutEveryNodeWaitsForAMissingOrWipedOne(missing: Int) throws {
        let others = four.indices.filter { $0 != missing }
        for index in four.indices { #expect(try obstacleInAnyOrder(index) == nil) }
        try lose(missing)
        for index in others { #expect(try obstacleInAnyOrder(index)?.contains("cannot stop") == true) }
        cluster.fake.syncAfter = .max
        cluster.fake.nodes[missing].empty(incarnation: 77)
        cluster.fake.nodes[missing].isUp = true
        try cluster.run(8_000)
        for index in four.indices { #expect(try obstacleInAnyOrder(index) != nil) }
        cluster.fake.syncAfter = 0
        try cluster.run(10_000)
        for index in four.indices { #expect(try obstacleInAnyOrder(index) == nil) }
    }

    @Test(arguments: 1..<4) mutating func inAnUnorderedRolloutTheFirstNodeAfterAFullStopDoesNotWait(first: Int) throws {
        for index in four.indices {
            cluster.fake.nodes[index].adjust = { $0.rollout = RolloutQuery(next: RolloutQuery.anyNode) }
        }
        try lose(0)
        for index in 1..<4 { #expect(try obstacleInAnyOrder(index) == nil) }
        cluster.fake.nodes[first].adjust = { _ in }
        try cluster.run(500)
        for index in 1..<4 where index != first { #expect(try obstacleInAnyOrder(index) != nil) }
    }

    @Test func aNodeBeingRemovedIsNotifiedWithoutRequestingARolloutCheck() throws {
        try cluster.core.remove("worker4")
        #expect(try cluster.core.heartbeat(cluster.heartbeat(3)).rollout?.obstacle == "this node is being removed")
    }

    @Test mutating func aNodeThatIsStoppingCountsAsMissing() throws {
        cluster.fake.nodes[0].adjust = { $0.isStopping = true }
        try cluster.run(500)
        #expect(try obstacle(3)?.contains("lacks its replica on worker1") == true)
    }

    @Test mutating func aNodeThatLagsOrCannotBeReachedWaits() throws {
        let id = cluster.fake.nodes[3].id
        for index in four.indices {
            cluster.fake.nodes[index].adjust = { heartbeat in
                for led in heartbeat.leading.indices { heartbeat.leading[led].lagging = [id] }
            }
        }
        try cluster.run(500)
        #expect(try obstacle(3)?.contains("worker4 lags behind") == true)
        for index in four.indices { cluster.fake.nodes[index].adjust = { _ in } }
        cluster.fake.nodes[0].adjust = { $0.unreachable = [id] }
        try cluster.run(500)
        #expect(try obstacle(3) == "this node and worker1 are not connected")
    }
}
