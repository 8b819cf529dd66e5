import KVController
import KVDocuments
import KVProtocols
import Testing

/// The controller's side of `kv recover`.
@Suite struct RecoveryTests {
    @Test func lostControllerStateIsRebuiltFromTheNodes() async throws {
        var cluster = try await started(partitions: 16)
        let (before, number) = (try await cluster.map(), await cluster.controller.cluster)
        try await cluster.restartController(from: FakeBackend())
        try await cluster.run(3000)

        let rehearsal = try await cluster.recover(RecoveryRequest(isDryRun: true))
        #expect(!rehearsal.done && rehearsal.needed && rehearsal.incomplete.isEmpty)
        #expect(await cluster.controller.clusterMap == nil, "nothing was changed")

        #expect(try await cluster.recover().done)
        let map = try await cluster.map()
        #expect(await cluster.controller.cluster == number)
        #expect(map.epoch > before.epoch + 1_000_000 && map.level == before.level)
        for (old, new) in zip(before.partitions, map.partitions) {
            #expect(new.members == old.members && new.epoch == map.epoch)
            #expect(Set(new.previous ?? []) == Set(old.members) && new.previousQuorum == .recovery)
        }
        cluster.published = []
        try await cluster.run { await $0.controller.health().verdict == .ok }
        #expect(cluster.nodes.map(\.id) == before.nodes.map(\.id))
        #expect(await !cluster.controller.health().recoveryNeeded)

        // The cluster heals again, no ID is assigned twice, and a restart finds the stored state.
        try await cluster.restartController()
        try cluster.change("worker4") { $0.empty(incarnation: 99) }
        try await cluster.run(until: isHealed)
        #expect(cluster.nodes[3].id.rawValue > 100_000)
    }

    @Test(arguments: [false, true]) func aPolicySetWithKvPolicySurvivesRecovery(isDirectoryLost: Bool) async throws {
        var cluster = try await started(partitions: 16)
        let policy = try ReplicationPolicy(replicas: 2, write: 2, read: 1)
        try await cluster.controller.setPolicy(policy)
        try await cluster.run(until: isHealed)
        if isDirectoryLost {
            try await cluster.restartController(from: FakeBackend())
        } else {
            for index in cluster.nodes.indices {
                (cluster.nodes[index].fence, cluster.nodes[index].isAsked) = (9_000_000, true)
            }
        }
        try await cluster.run(3000)
        #expect(try await cluster.recover().done)
        cluster.published = []
        try await cluster.run { await $0.controller.health().verdict == .ok }
        let response = try await cluster.controller.policy()
        #expect(response.says(policy) && response.source == .command)
        #expect(try await cluster.map().partitions.allSatisfy { $0.members.count == 2 })
    }

    @Test func anUnresponsiveNodeKeepsItsIDAfterRecovery() async throws {
        var cluster = try await started(partitions: 16)
        try cluster.stop("worker2")
        try await cluster.restartController(from: FakeBackend())
        try await cluster.run(3000)
        let response = try await cluster.recover()
        #expect(response.nodes.last?.state == .silent && response.incomplete.isEmpty)
        try cluster.start("worker2")
        try await cluster.run { await $0.controller.health().verdict == .ok }
        #expect(cluster.nodes[1].id == NodeID(2))
    }

    @Test func dataLossRequiresOperatorConfirmation() async throws {
        var cluster = try await started(partitions: 16)
        try cluster.stop("worker2", "worker3")
        try await cluster.restartController(from: FakeBackend())
        try await cluster.run(3000)
        let error = await #expect(throws: ControllerError.self) { _ = try await cluster.recover() }
        #expect(error?.code == .conflict && error?.message.contains("stop worker2, worker3, and repeat") == true)
        #expect(await cluster.controller.clusterMap == nil)
        let response = try await cluster.recover(RecoveryRequest(acceptsLoss: true))
        #expect(response.done && !response.incomplete.isEmpty && response.nodesToStop == ["worker2", "worker3"])
        let map = try await cluster.map()
        for partition in response.incomplete {
            #expect(Set(map.partitions[partition].members) == [NodeID(1), NodeID(4)])
            #expect(map.partitions[partition].joined.allSatisfy { $0.epoch == 0 }, "nobody drops anything")
        }
        // A node that returns is a new member, so the cluster does not rely on its data.
        try cluster.start("worker2")
        try await cluster.run(2000)
        #expect(cluster.nodes[1].id.rawValue > 100_000)
    }

    @Test func withAWriteQuorumOfAllOnlyTheStopNeedsConfirmation() async throws {
        var cluster = try await started(partitions: 16)
        try await cluster.controller.setPolicy(ReplicationPolicy(replicas: 3, write: 3, read: 1))
        try await cluster.run { try await $0.controller.policy().partitionsLeft == 0 }
        try cluster.stop("worker2")
        try await cluster.run(20_000)
        #expect(try await cluster.map().partitions.count { $0.contains(NodeID(2)) } == 12, "nothing is automatic")
        var request = RecoveryRequest()
        for stopped in [[], ["worker3"]] {
            request.stopped = stopped
            let error = await #expect(throws: ControllerError.self) { _ = try await cluster.recover(request) }
            #expect(error?.message.hasSuffix("with --stopped worker2") == true)
        }
        request.stopped = ["worker2"]
        let response = try await cluster.recover(request)
        #expect(response.done && response.incomplete.isEmpty && response.withoutQuorum?.count == 12)
        try cluster.start("worker2")
        try await cluster.run(2000)
        #expect(cluster.nodes[1].id.rawValue > 100_000)
    }

    @Test func aConfiguredNodeDroppedByARecoveryCanBeRemoved() async throws {
        var cluster = try await started(partitions: 16)
        try await cluster.controller.setPolicy(ReplicationPolicy(replicas: 3, write: 3, read: 1))
        try await cluster.run { try await $0.controller.policy().partitionsLeft == 0 }
        try cluster.stop("worker2")
        try await cluster.run(5_000)
        #expect(try await cluster.recover(RecoveryRequest(acceptsLoss: true)).done)
        #expect(await cluster.controller.health().nodes.down == 1)
        try await cluster.controller.remove("worker2")
        try await cluster.run(70_000)
        let health = await cluster.controller.health()
        #expect(health.verdict == .ok && health.nodes.total == 3 && health.nodes.down == 0)
        try cluster.start("worker2")
        try await cluster.run(1_000)
        #expect(cluster.nodes[1].verdicts.last == .refused)
    }

    @Test func recoveryListsNodesThatRunAnOlderRelease() async throws {
        var cluster = try await started(partitions: 16)
        cluster.nodes[2].level = nil
        try await cluster.restartController(from: FakeBackend())
        try await cluster.run(3000)
        let error = await #expect(throws: ControllerError.self) { _ = try await cluster.recover() }
        #expect(error?.message.contains("older release: worker3") == true)
    }

    @Test func recoveryOfAHealthyClusterIsRejected() async throws {
        var cluster = try await started(partitions: 16)
        let map = try await cluster.map()
        let error = await #expect(throws: ControllerError.self) { _ = try await cluster.recover() }
        #expect(error?.code == .conflict)
        #expect(try await cluster.map() == map)
        #expect(await cluster.controller.health().verdict == .ok)
    }

    /// Last night's backups of all machines. The controller remembers a later state than any of them.
    @Test func restoredNodesContinueUnderNewIncarnations() async throws {
        var cluster = try await started(partitions: 16)
        for index in cluster.nodes.indices { cluster.nodes[index].durable = 5000 }
        try await cluster.run(5000)
        let before = cluster.nodes
        for index in cluster.nodes.indices { cluster.nodes[index].durable = 4000 }
        try await cluster.restartController()
        try await cluster.run(5000)
        let response = try await cluster.recover(RecoveryRequest(acceptsLoss: true))
        #expect(response.nodes.allSatisfy { $0.state == .restoredFromCopy } && response.incomplete.count == 16)
        try await cluster.run { await $0.controller.health().verdict == .ok }
        #expect(cluster.nodes.map(\.id) == before.map(\.id))
        #expect(zip(before, cluster.nodes).allSatisfy { $0.incarnation != $1.incarnation })

        // The machine that the backup was taken from comes back alongside the restored one.
        var original = before[0]
        original.boot += 1
        cluster.nodes.append(original)
        try await cluster.run(2000)
        #expect(cluster.nodes[4].verdicts.last == .refused)
        #expect(cluster.nodes[0].verdicts.last == .welcome)
    }

    /// The controller dies after the nodes were notified, and restarts with its previous directory.
    @Test func anInterruptedRecoveryMustBeRepeated() async throws {
        var cluster = try await started(partitions: 16)
        for index in cluster.nodes.indices {
            (cluster.nodes[index].fence, cluster.nodes[index].isAsked) = (9_000_000, true)
        }
        try await cluster.run(1000)
        let health = await cluster.controller.health()
        #expect(
            health.recoveryNeeded && health.reasons.contains { $0.contains("was interrupted") }, "\(health.reasons)")
        #expect(try await cluster.recover().done)
        #expect(try await cluster.map().epoch > 9_000_000)
    }
}
