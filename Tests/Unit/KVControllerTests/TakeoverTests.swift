import KVDocuments
import KVProtocols
import Testing

@testable import KVController

/// What a controller learns about the time before it was active.
@Suite struct TakeoverTests {
    private let backend = FakeBackend()
    private var cluster: CoreCluster

    init() throws { cluster = try CoreCluster(backend: backend) }

    private var outages: [ClusterEvent] { cluster.core.events().events.filter { $0.code == "no_quorum" } }

    /// Makes a node report that it lacked these nodes, between two times in seconds before now.
    private mutating func report(_ index: Int, lacked absent: [Int], from start: Int, to end: Int?) {
        let (nodes, clock, now) = (absent.map { cluster.fake.nodes[$0].id }, cluster.fake.clock, cluster.fake.clock.now)
        cluster.fake.nodes[index].adjust = {
            let age = { (seconds: Int) in UInt64(clock.now - now + seconds * 1_000) }
            $0.absences = [Absence(nodes: nodes, sinceStart: age(start), sinceEnd: end.map(age))]
        }
    }

    @Test(arguments: [false, true])
    mutating func anOutageWithoutAControllerIsLoggedOnce(isSameProcess: Bool) throws {
        cluster.fake.clock.advance(60_000)
        if !isSameProcess { try cluster.restartController(backend) }
        let wall = cluster.fake.clock.clock.wall()
        report(1, lacked: [1], from: 50, to: 5)
        report(2, lacked: [2], from: 35, to: 10)
        try cluster.run(2_000)
        let shared = try #require(cluster.core.clusterMap).partitions.count {
            $0.contains(cluster.fake.nodes[1].id) && $0.contains(cluster.fake.nodes[2].id)
        }
        try cluster.restartController(backend)
        try cluster.run(5_000)
        #expect(outages.map(\.kind) == [.alarmRaised, .alarmCleared])
        let end = try #require(outages.last)
        #expect((end.startedAt, end.durationMs, end.partitions) == (wall - 35_000, 25_000, shared))
        #expect(end.share == Double(shared) / 8 && shared < 8)
    }

    @Test mutating func aNodeThatWasCutOffCausesNoOutage() throws {
        try cluster.restartController(backend)
        report(0, lacked: [1, 2, 3], from: 50, to: 5)
        for index in 1..<4 { report(index, lacked: [0], from: 50, to: 5) }
        try cluster.run(5_000)
        #expect(outages.isEmpty)
    }

    @Test mutating func anOutageOfAllNodesLastsUntilAQuorumIsBack() throws {
        try cluster.restartController(backend)
        for index in 0..<3 { report(index, lacked: [index], from: 600, to: 1) }
        cluster.fake.nodes[3].isUp = false
        try cluster.run(5_000)
        #expect(outages.last?.durationMs == 599_000 && outages.last?.share == 1)
    }

    @Test mutating func theNextControllerEndsAnOpenOutage() throws {
        for index in 1..<3 { cluster.fake.nodes[index].isUp = false }
        try cluster.run(10_000)
        let start = try #require(outages.first?.startedAt)
        try cluster.restartController(backend)
        try cluster.run(10_000)
        for index in 1..<3 { cluster.fake.nodes[index].isUp = true }
        try cluster.run(500)
        #expect(outages.map(\.kind) == [.alarmRaised, .alarmCleared])
        #expect(outages.last?.durationMs == cluster.fake.clock.clock.wall() - start)
    }

    @Test mutating func theChartsSurviveTheRestartOfEveryProcess() throws {
        let (clock, nodes) = (cluster.fake.clock, try #require(cluster.core.clusterMap).nodes)
        var copies = nodes.map { _ in HistoryCopy(clock: clock.clock) { nodes } }
        func run(_ core: ControllerCore, _ heartbeats: [Heartbeat], seconds: Int) throws {
            for _ in 0..<seconds {
                clock.advance(1_000)
                for (var heartbeat, copy) in zip(heartbeats, copies) {
                    heartbeat.traffic = Traffic()
                    heartbeat.traffic?.writes[0] = UInt64(clock.now / 100)
                    copy.fill(&heartbeat)
                    copy.observe(try core.heartbeat(heartbeat), to: heartbeat)
                }
            }
        }
        func writes(_ document: HistoryDocument) -> [Double] { document.series["writes"]?.compactMap { $0 } ?? [] }
        try run(cluster.core, nodes.indices.map(cluster.heartbeat), seconds: 100)
        let before = writes(try cluster.core.history(.quarterHour, of: nil))
        #expect(before.count >= 19 && before.suffix(18).allSatisfy { $0 == 40 })
        for index in nodes.indices {
            copies[index] = HistoryCopy(clock: clock.clock) { nodes }
            cluster.fake.nodes[index].boot += 1
            try cluster.restartController(backend)
            try run(cluster.core, nodes.indices.map(cluster.heartbeat), seconds: 10)
        }
        #expect(writes(try cluster.core.history(.quarterHour, of: nil)).starts(with: before))
        #expect(writes(try copies[3].document(.quarterHour, of: nil)).starts(with: before))
    }
}
