import KVDocuments
import KVProtocols
import Testing

@testable import KVController

/// A system partition that every controller believes it leads. `@unchecked Sendable`: each test uses one thread.
private final class SharedRecords: SystemPartition, @unchecked Sendable {
    var status = SystemStatus()
    var losesNextResponse = false
    var transfers: [NodeID] = []
    var witnesses: [NodeID] = []
    private(set) var writes: [Int] = []
    private var records: [Int: (value: [UInt8], version: Version)] = [:]

    func recordPeerAddress(_ heartbeat: Heartbeat) {}
    func recordDrop(of node: NodeID, by witness: NodeID) { witnesses.append(witness) }

    func elect(_ counter: UInt64, epoch: UInt64 = 1) {
        status.term = SystemStatus.Term(ballot: Ballot(counter: counter, node: NodeID(1)), epoch: epoch)
    }

    func run(_ request: SystemRequest) -> SystemResponse {
        switch request {
        case .read(let number), .readLocally(let number):
            records[number].map { .value($0.value, $0.version) } ?? .absent
        case .compareAndSwap(let number, let value, let version): write(value, to: number, over: version)
        case .create(let number, let value, _): write(value, to: number, over: nil)
        }
    }

    private func write(_ value: [UInt8], to number: Int, over old: Version?) -> SystemResponse {
        guard records[number]?.version == old else { return .rejected }
        writes.append(number)
        let version = Version(ballot: .zero, sequence: UInt64(writes.count))
        records[number] = (value, version)
        defer { losesNextResponse = false }
        return losesNextResponse ? .unknown : .written(version)
    }
}

@Suite struct EmbeddedCoreTests {
    private let cluster: CoreCluster
    private let system = SharedRecords()

    init() throws {
        cluster = try CoreCluster()
        for index in four.indices { _ = try cluster.core.heartbeat(heartbeat(index)) }
        try cluster.core.retire()
        system.status.map = cluster.core.clusterMap
        system.elect(1)
    }

    private func heartbeat(_ index: Int, _ change: (inout Heartbeat) -> Void = { _ in }) -> Heartbeat {
        var heartbeat = cluster.heartbeat(index)
        heartbeat.controlAddress = "\(heartbeat.name):3"
        change(&heartbeat)
        return heartbeat
    }

    private func node(_ settings: ControllerSettings? = nil, mayCreateCluster: Bool = false) -> EmbeddedCore {
        EmbeddedCore(
            name: four[0], settings: settings ?? cluster.fake.settings, isFounder: mayCreateCluster,
            system: system,
            logger: FakeCluster.silent, clock: cluster.fake.clock.clock,
            transferLeadership: { [system] in system.transfers.append($0) },
            makeRandom: { SystemRandomNumberGenerator() })
    }

    private var failAfter: Int { cluster.fake.settings.failAfterMilliseconds }

    /// All peers are connected, but only the first `senders` nodes get their heartbeats through.
    private func run(_ host: EmbeddedCore, senders: Int, for milliseconds: Int) throws {
        system.status.connectedPeers = Set((1..<4).map { heartbeat($0).node })
        for _ in 0..<milliseconds / 100 {
            for index in 0..<senders { _ = try host.heartbeat(heartbeat(index)) }
            cluster.fake.clock.advance(100)
            host.tick()
        }
    }

    @Test func anUnreachableControllerMarksNoPeersAsFailedAndTriesEachSuccessor() throws {
        let host = node()
        try run(host, senders: 4, for: 100)
        let core = try #require(host.activeCore())
        let map = try #require(core.clusterMap)
        try run(host, senders: 1, for: 5 * failAfter)
        let members: [NodeID] = map.system?.members ?? []
        #expect(Set(system.transfers) == Set(members).subtracting([heartbeat(0).node]))
        #expect(core.clusterMap == map)
        #expect(core.health().reasonCodes.contains(.linkDown))
        #expect(core.obstacle(toWiping: four[0]) != nil)

        // The last peer gets time to reconnect. After that, its silence is its own failure.
        system.transfers = []
        try run(host, senders: 3, for: failAfter / 2)
        #expect(!core.events().events.contains { $0.kind == .failureDetected })
        try run(host, senders: 3, for: failAfter)
        #expect(core.health().nodes.down == 1)
        #expect(system.transfers.isEmpty)
    }

    @Test func aReelectedUnreachableControllerDelaysItsNextLeadershipTransfer() throws {
        let host = node()
        try run(host, senders: 1, for: failAfter + 500)
        #expect(system.transfers.count == 1)
        system.status.term = nil
        system.status.leader = heartbeat(1).node
        host.tick()
        system.elect(3)
        try run(host, senders: 1, for: 19 * failAfter)
        #expect(system.transfers.count == 1)
        try run(host, senders: 1, for: failAfter)
        #expect(system.transfers.count == 2)
    }

    @Test func `a report that this node was dropped is accepted only from a disconnected member`() throws {
        let (host, me) = (node(), heartbeat(0).node)
        system.status.connectedPeers = [heartbeat(1).node]
        let claims = [
            heartbeat(1) { $0.dropped = [me] }, heartbeat(2) { ($0.dropped, $0.peerAddress) = ([me], "copy:2") },
            heartbeat(2) { ($0.dropped, $0.name, $0.node) = ([me], "removed", NodeID(9)) },
        ]
        for claim in claims { #expect(throws: ControllerError.notActive) { try host.heartbeat(claim) } }
        #expect(system.witnesses.isEmpty && host.dropClaimants == ["removed", "worker2", "worker3"])
        #expect(throws: ControllerError.notActive) { try host.heartbeat(heartbeat(3) { $0.dropped = [me] }) }
        #expect(system.witnesses == [heartbeat(3).node])
    }

    @Test func retiringNeedsControlAddressesAndIsFinal() throws {
        let unprepared = try CoreCluster().core
        #expect(throws: ControllerError.self) { try unprepared.retire() }
        #expect(!unprepared.isRetired)
        try cluster.core.retire()
        #expect(throws: SystemChanges.retiredError) { try cluster.core.drain(four[0]) }
        #expect(try cluster.core.heartbeat(heartbeat(0)).map == system.status.map)
        #expect(throws: SystemChanges.retiredError) { try cluster.core.heartbeat(heartbeat(0) { $0.incarnation += 1 }) }
    }

    @Test func seedStateIsWrittenOnlyUnderItsOwnMembership() {
        system.elect(2, epoch: 1_000_000)
        #expect(node().activeCore() == nil)
        #expect(system.writes == [])
    }

    @Test func recordsClearedByRepairAreSeededLikeAbsentOnes() throws {
        for number in 0..<3 { _ = system.run(.create(number, SystemRequest.emptyValue, .zero)) }
        let core = try #require(node().activeCore())
        #expect(core.clusterMap?.partitions == cluster.core.clusterMap?.partitions)
        #expect(system.writes.last == SystemPersistence.headRecordNumber)
        #expect(try #require(node().activeCore()).clusterMap == core.clusterMap)
    }

    @Test func aStaleControllerNeitherCommitsChangesNorRejectsNodes() throws {
        let (writer, judge, bystander) = (node(), node(), node())
        let stale = try #require(writer.activeCore())
        _ = (judge.activeCore(), bystander.activeCore())
        let current = try #require(node().activeCore())
        try current.drain(four[0])
        #expect(throws: ControllerError.notActive) { try stale.drain(four[1]) }
        #expect(writer.activeCore()?.clusterMap == current.clusterMap)
        #expect(throws: ControllerError.notActive) { try judge.heartbeat(heartbeat(1) { $0.name = "stranger" }) }
        let ahead = heartbeat(1) { $0.mapEpoch = current.clusterMap!.epoch }
        #expect(throws: ControllerError.notActive) { try bystander.heartbeat(ahead) }
        #expect(bystander.activeCore()?.health().recoveryNeeded == false)
    }

    @Test func anUnknownOutcomeIsReportedAndThenRead() throws {
        let host = node()
        let core = try #require(host.activeCore())
        let before = core.clusterMap
        system.losesNextResponse = true
        #expect(throws: ControllerError.outcomeUnknown) { try core.drain(four[0]) }
        #expect(core.clusterMap == before)
        #expect(host.activeCore()?.clusterMap?.node(named: four[0])?.isDraining == true)
    }

    @Test func aReelectionKeepsTheCoreAndATakeoverKeepsPositionsAndEvents() throws {
        let host = node()
        let core = try #require(host.activeCore())
        system.elect(2)
        #expect(try host.heartbeat(heartbeat(1) { $0.durable = 1_000_000 }).ballot?.counter == 2)
        #expect(host.activeCore() === core)
        core.flush()
        #expect(system.writes.count { $0 == SystemPersistence.headRecordNumber } == 1)
        let successor = node()
        #expect(try successor.heartbeat(heartbeat(1) { $0.durable = 999_999 }).verdict == .refused)
        #expect(successor.activeCore()?.events().events.contains { $0.kind == .clusterCreated } == true)
    }

    @Test func anAcknowledgedAlarmSurvivesAnImmediateTakeover() throws {
        let host = node()
        for step in 0..<100 {
            for index in 0..<(step == 0 ? 4 : 2) { _ = try host.heartbeat(heartbeat(index)) }
            cluster.fake.clock.advance(100)
            host.tick()
        }
        let core = try #require(host.activeCore())
        #expect(try core.acknowledgeAlarm().count == 2)
        #expect(node().activeCore()?.view.state.acknowledged.count == 2)
    }

    @Test func aNodeIDOfferedByAnEarlierControllerIsReplaced() throws {
        let first = node()
        var wiped = heartbeat(3) { ($0.node, $0.incarnation, $0.mapEpoch) = (NodeID(0), 77, 0) }
        var offers: [NodeID] = []
        for host in [first, node()] {
            _ = try host.heartbeat(wiped)
            cluster.fake.clock.advance(10)
            for index in 0..<3 { _ = try host.heartbeat(heartbeat(index)) }
            wiped.node = try host.heartbeat(wiped).node
            offers.append(wiped.node)
        }
        #expect(offers == [NodeID(5), NodeID(6)])
    }

    @Test func heartbeatsThatWaitedForATakeoverAreNotClockSkew() throws {
        let host = node()
        for isSkewed in [false, true] {
            _ = try host.heartbeat(heartbeat(0) { $0.wallMilliseconds = UInt64(cluster.fake.clock.clock.wall()) })
            _ = try host.heartbeat(heartbeat(1) { $0.wallMilliseconds = 1 })
            #expect(host.activeCore()?.health().reasonCodes.contains(.clockSkew) == isSkewed)
            cluster.fake.clock.advance(2_000)
        }
    }

    @Test func settingsChangeOnlyWhenAllFilesAgree() throws {
        var changed = cluster.fake.settings
        changed.failAfterMilliseconds += 1_000
        let host = node(changed)
        for agreeing in [3, 4] {
            for index in four.indices {
                let checksum = (index < agreeing ? changed : cluster.fake.settings).checksum
                _ = try host.heartbeat(heartbeat(index) { $0.settingsChecksum = checksum })
            }
            host.tick()
            #expect((host.activeCore()?.view.settings.checksum == changed.checksum) == (agreeing == 4))
        }
    }

    @Test(arguments: [false, true]) func aSingleFounderCreatesNoClusterIfAJoinedNodeSendsHeartbeats(hearsOne: Bool) {
        system.status = SystemStatus()
        var settings = cluster.fake.settings
        settings.nodes = [four[0]]
        let host = node(settings, mayCreateCluster: true)
        let empty = heartbeat(0) { ($0.node, $0.cluster, $0.mapEpoch) = (NodeID(0), 0, 0) }
        #expect(throws: ControllerError.notActive) { try host.heartbeat(empty) }
        if hearsOne { _ = try? host.heartbeat(heartbeat(3)) }
        cluster.fake.clock.advance(60_000)
        #expect((try? host.heartbeat(empty))?.verdict == (hearsOne ? nil : .newIdentity))
    }

    @Test(arguments: [false, true]) func clusterCreationWaitsForEveryNode(lastHasMap: Bool) {
        system.status = SystemStatus()
        let host = node(mayCreateCluster: true)
        let empty = four.indices.map { heartbeat($0) { ($0.node, $0.cluster, $0.mapEpoch) = (NodeID(0), 0, 0) } }
        for beat in empty.dropLast() + empty.dropLast() {
            cluster.fake.clock.advance(60_000)
            #expect(throws: ControllerError.self) { try host.heartbeat(beat) }
        }
        _ = try? host.heartbeat(lastHasMap ? heartbeat(3) : empty[3])
        #expect(throws: ControllerError.self, "joined nodes need time to reach it") { try host.heartbeat(empty[0]) }
        #expect(host.hasDetectedCluster == lastHasMap)
        #expect(
            (host.foundingStatus(memberAddress: nil).obstacle?.contains("worker4 of an existing cluster") == true)
                == lastHasMap)
        cluster.fake.clock.advance(2_500)
        #expect((try? host.heartbeat(empty[0]))?.verdict == (lastHasMap ? nil : .newIdentity))
    }
}
