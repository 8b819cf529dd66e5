import KVDocuments
import KVProtocols
import Testing

@testable import KVController

@Suite struct ControllerCoreTests {
    private func failureAndRecovery(seed: UInt64) throws -> CoreCluster {
        var cluster = try CoreCluster(seed: seed)
        try cluster.fake.stop("worker2")
        try cluster.run(12_000)
        try cluster.fake.start("worker2")
        try cluster.run(10_000)
        try cluster.loseController()
        try cluster.run(1000)
        try cluster.core.beginRecovery(RecoveryRequest(restored: ["worker3"]))
        try cluster.run(1000)
        #expect(try cluster.core.pollRecovery() == nil)
        try cluster.run(1000)
        #expect(try cluster.core.pollRecovery()?.done == true)
        try cluster.run(10_000)
        #expect(cluster.core.health().verdict == .ok)
        return cluster
    }

    @Test func aSeedReproducesEveryReplyAndEvent() throws {
        let (first, second) = (try failureAndRecovery(seed: 7), try failureAndRecovery(seed: 7))
        #expect(first.replies == second.replies)
        #expect(first.core.events() == second.core.events())
        #expect(try failureAndRecovery(seed: 8).core.clusterMap?.epoch != first.core.clusterMap?.epoch)
    }

    @Test func invariantsDetectIllegalStatesAndTransitions() throws {
        let view = try CoreCluster().core.view
        var (state, map) = (view.state, try view.currentMap())
        var invariants = StateInvariants()
        #expect(invariants.check(state, map) == [])
        state.nextNode = 4
        map.partitions[0] = Membership(initial: [NodeID(4)])
        map.partitions[0].epoch = 2
        #expect(
            invariants.check(state, map) == [
                "a node ID was never reserved", "the map changed without a higher epoch",
                "partition 0 changed its replicas without a joint membership",
            ])
    }

    @Test func admissionAcceptsAnOfferedIDOnlyFromItsRecipient() throws {
        let cluster = try CoreCluster()
        let view = cluster.core.view
        var (admission, heartbeat) = (Admission(), cluster.heartbeat(0))
        (heartbeat.name, heartbeat.node) = ("new", NodeID(9))
        admission.offer(NodeID(9), to: heartbeat)
        #expect(
            try admission.classify(heartbeat, view, hasConfiguredInvitation: false, now: view.now)
                == .offerAccepted(NodeID(9)))
        #expect(admission.checkInvariants(view.state) == ["the ID offered to new is in use or was never reserved"])
        heartbeat.incarnation += 1
        #expect(
            try admission.classify(heartbeat, view, hasConfiguredInvitation: false, now: view.now)
                == .needsNewID("it is new"))
        #expect(admission.offeredID(to: heartbeat) == nil)
    }

    @Test func recoveryRemembersANewerMapUntilItCompletes() throws {
        let cluster = try CoreCluster()
        let view = cluster.core.view
        let events = EventRecorder(stored: [], logger: FakeCluster.silent, clock: cluster.fake.clock.clock)
        var (recovery, heartbeat) = (Recovery(), cluster.heartbeat(0))
        heartbeat.mapEpoch = 9
        recovery.compareWithStoredState(heartbeat, as: .member, view, now: view.now, events: events)
        recovery.compareWithStoredState(cluster.heartbeat(0), as: .member, view, now: view.now, events: events)
        #expect(recovery.need(view) == .outdatedDirectory(node: "worker1", nodeEpoch: 9, controllerEpoch: 1))
        #expect(events.eventLog.events.map(\.code) == ["recovery_needed"])
        recovery.complete()
        #expect(recovery.need(view) == nil)
    }

    @Test(arguments: [false, true])
    func aCancelledRecoveryMustBeRepeatedOnlyAfterFencing(isFenced: Bool) throws {
        var cluster = try CoreCluster()
        try cluster.core.beginRecovery(RecoveryRequest(restored: ["worker3"]))
        try cluster.run(1000)
        if isFenced { #expect(try cluster.core.pollRecovery() == nil) }
        cluster.core.cancelRecovery()
        #expect(cluster.core.health().recoveryNeeded == isFenced)
    }
}
