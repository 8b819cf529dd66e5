import KVController
import KVDocuments
import KVProtocols
import Testing

/// The number of replicas reaches the replication factor as soon as there are enough nodes.
@Suite struct PolicyTests {
    private func copies(_ cluster: FakeCluster) async throws -> Set<Int> {
        Set(try await cluster.map().partitions.map(\.members.count))
    }

    private func isCalm(_ cluster: FakeCluster) async throws -> Bool {
        try await cluster.controller.policy().partitionsLeft == 0
    }

    @Test func aSingleNodeClusterGrowsToThreeReplicas() async throws {
        var cluster = try await started(["worker1"], partitions: 8)
        #expect(try await copies(cluster) == [1])
        #expect(await cluster.controller.health().verdict == .ok)
        #expect(await cluster.controller.health().notes.contains { $0.contains("a disk failure loses data") })
        cluster.settings.nodes = ["worker1", "worker2", "worker3"]
        try await cluster.restartController()
        cluster.nodes += [FakeCluster.process("worker2", 1), FakeCluster.process("worker3", 2)]
        try await cluster.run { cluster in
            guard try await cluster.map().nodes.count == 3 else { return false }
            return try await self.isCalm(cluster)
        }
        #expect(try await copies(cluster) == [3])
        #expect(try await cluster.map().partitions.allSatisfy { $0.quorum == Quorum(write: 2, read: 2) })
        #expect(await cluster.controller.health().notes.isEmpty)
        #expect(await cluster.kinds().contains(.rereplicationStarted) == false, "nothing was lost")
        cluster.checkHistory()
    }

    @Test func thePolicyCommandChangesReplicationFactorAndQuorums() async throws {
        var cluster = try await started(5)
        for (replicas, write, read) in [(5, 3, 3), (2, 2, 1), (3, 1, 3), (3, 2, 2)] {
            let policy = try ReplicationPolicy(replicas: replicas, write: write, read: read)
            try await cluster.controller.setPolicy(policy)
            #expect(await cluster.controller.health().verdict != .failed)
            try await cluster.run(until: isCalm)
            #expect(try await copies(cluster) == [replicas])
            #expect(try await cluster.map().partitions.allSatisfy { $0.quorum == policy.quorum })
            // A partition reports its quorum sizes, unless they are majorities.
            let told = Set(await cluster.controller.partitions().partitions.map { [$0.writeQuorum, $0.readQuorum] })
            let majority = replicas / 2 + 1
            #expect(told == [write == majority && read == majority ? [nil, nil] : [write, read]])
            let response = try await cluster.controller.policy()
            #expect(response.says(policy))
            #expect(response.source == .command)
        }
        #expect(await cluster.events(.policyChanged).count == 4)
        cluster.checkHistory()
        // The policy survives a controller restart, and the file no longer applies.
        try await cluster.controller.setPolicy(ReplicationPolicy(replicas: 2, write: 2, read: 1))
        try await cluster.restartController()
        try await cluster.run(until: isCalm)
        #expect(try await copies(cluster) == [2])
    }

    @Test(arguments: [(2, 2, 1), (1, 1, 1), (3, 1, 3)])
    func theConfigurationFileAloneCannotWeakenThePolicy(replicas: Int, write: Int, read: Int) async throws {
        var cluster = try await started(4)
        let weaker = try ReplicationPolicy(replicas: replicas, write: write, read: read)
        cluster.settings.policy = weaker
        try await cluster.restartController()
        try await cluster.run(until: isCalm)
        #expect(try await copies(cluster) == [3])
        #expect(try await cluster.controller.policy().says(.standard))
        let note = try #require(
            await cluster.controller.health().notes.first { $0.contains("not applied automatically") })
        #expect(note.hasSuffix("kv policy --replicas \(replicas) --write-quorum \(write) --read-quorum \(read)"))
        try await cluster.controller.setPolicy(weaker)
        try await cluster.run(until: isCalm)
        #expect(try await copies(cluster) == [replicas])
        #expect(await cluster.controller.health().notes.contains(note) == false)
        cluster.checkHistory()
    }

    @Test func moreReplicasThanNodesAreRejected() async throws {
        let cluster = try await started(3)
        let error = await #expect(throws: ControllerError.self) {
            try await cluster.controller.setPolicy(ReplicationPolicy(replicas: 5, write: 3, read: 3))
        }
        #expect(error?.code == .conflict)
        #expect(try await cluster.controller.policy().says(.standard))
    }

    @Test func aNodeConfiguredWithADifferentPolicyIsReported() async throws {
        let cluster = try await started(3)
        var heartbeat = cluster.heartbeat(of: cluster.nodes[1], try await cluster.map())
        heartbeat.policy = try ReplicationPolicy(replicas: 3, write: 1, read: 3)
        _ = try await cluster.controller.heartbeat(heartbeat)
        let notes = await cluster.controller.health().notes
        #expect(notes.contains { $0.hasPrefix("The cluster.replication setting of worker2 differs") })
        #expect(await cluster.controller.health().verdict == .ok)
    }

    @Test func aNodeConfiguredForAnotherClusterIsReported() async throws {
        let cluster = try await started(3)
        var heartbeat = cluster.heartbeat(of: cluster.nodes[1], try await cluster.map())
        heartbeat.clusterName = cluster.settings.cluster
        _ = try await cluster.controller.heartbeat(heartbeat)
        #expect(await cluster.controller.health().notes.isEmpty)
        heartbeat.clusterName = "staging"
        _ = try await cluster.controller.heartbeat(heartbeat)
        #expect(
            await cluster.controller.health().notes.isEmpty, "the controller's file may be the one that was changed")
        var other = cluster.heartbeat(of: cluster.nodes[0], try await cluster.map())
        other.clusterName = cluster.settings.cluster
        _ = try await cluster.controller.heartbeat(other)
        _ = try await cluster.controller.heartbeat(heartbeat)
        let notes = await cluster.controller.health().notes
        #expect(notes.count == 1 && notes[0].hasPrefix("worker2 is configured for cluster staging"))
    }
}
