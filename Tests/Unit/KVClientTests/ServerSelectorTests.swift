import KVDocuments
import KVProtocols
import Testing

@testable import KVClient

@Suite struct ServerSelectorTests {
    private let start = ContinuousClock.now
    private let connectionRefused = StoreError(.unavailable, "connection refused")
    private let key: Key
    private let controller: ServerAddress
    private let nodes: [ServerAddress]
    private var selector: ServerSelector
    private var probes: [Probe] = []

    init() throws {
        key = try Key("k")
        controller = try ServerAddress("c:1")
        nodes = try (0..<3).map { try ServerAddress("n\($0):1") }
        selector = ServerSelector(Topology([controller], discoversNodes: true))
        expect(.wait, at: 0, probing: [controller])
        _ = takeMap()
        selector.recordProbe(controller, nil, start)
    }

    private mutating func takeMap(id: String? = "7", leaders: [String] = ["n0"]) -> Bool {
        let map = MapDocument(
            cluster: "c", clusterID: id, epoch: 1, policy: .init(replicas: 3, writeQuorum: 2, readQuorum: 2),
            nodes: ["n0", "n1", "n2"].map {
                MapDocument.Node(name: $0, id: 1, address: "\($0):1", peerAddress: "", zone: "", draining: false)
            },
            partitions: leaders.map { .init(partition: 0, epoch: 1, members: [], previous: nil, leader: $0) })
        return selector.topology.adoptMap(map, from: controller, access: Access())
    }

    private mutating func expect(
        _ decision: ServerSelector.Decision, at milliseconds: Int, requiresRecentResponse: Bool = true,
        probing addresses: Set<ServerAddress> = [], sourceLocation: SourceLocation = #_sourceLocation
    ) {
        let now = start + .milliseconds(milliseconds)
        let step = selector.nextStep(
            .init(
                key: key, requiresRecentResponse: requiresRecentResponse, startedAt: now,
                probeWaitTimeout: .milliseconds(100)),
            now)
        probes = step.probes
        #expect(step.decision == decision, sourceLocation: sourceLocation)
        #expect(Set(step.probes.map(\.address)) == addresses, sourceLocation: sourceLocation)
    }

    @Test mutating func `a discovered leader is used only after it confirms the cluster ID`() {
        expect(.wait, at: 0, probing: [nodes[0]])
        #expect(probes.map(\.requiredClusterID) == ["7"])
        expect(.wait, at: 99)
        expect(.use(controller), at: 100)
        selector.recordProbe(nodes[0], nil, start)
        expect(.use(nodes[0]), at: 101)
    }

    @Test mutating func `after a pause a write needs a probe and a read does not`() {
        selector.recordSuccess(nodes[0], start)
        expect(.use(nodes[0]), at: 2_000, requiresRecentResponse: false)
        expect(.wait, at: 2_000, probing: [nodes[0]])
        expect(.wait, at: 2_100, probing: [nodes[1], nodes[2], controller])
    }

    @Test mutating func `a failed leader is probed in the background with a growing backoff`() {
        for _ in 0..<2 { selector.recordFailure(nodes[0], connectionRefused, start) }
        expect(.use(controller), at: 249)
        expect(.use(controller), at: 250, probing: [nodes[0]])
        selector.recordProbe(nodes[0], connectionRefused, start + .milliseconds(250))
        expect(.use(controller), at: 749)
        expect(.use(controller), at: 750, probing: [nodes[0]])
    }

    @Test mutating func `a degraded server is a last resort but another cluster is not`() {
        selector.recordFailure(controller, connectionRefused, start)
        for node in nodes { selector.recordFailure(node, StoreError(.unavailable, "", code: "wrong_cluster"), start) }
        expect(.fail(connectionRefused), at: 0)
        selector.recordFailure(nodes[1], StoreError(.unavailable, "", code: "not_ready"), start)
        expect(.use(nodes[1]), at: 0)
    }

    @Test mutating func `responses update the leader and the map is refreshed in the background`() {
        for node in nodes { selector.recordSuccess(node, start) }
        selector.recordLeader(key, ledBy: "new")
        selector.recordLeader(key, ledBy: "n2")
        expect(.use(nodes[2]), at: 4_999, requiresRecentResponse: false)
        expect(.use(nodes[2]), at: 5_000, requiresRecentResponse: false, probing: [controller])
    }

    @Test mutating func `an invalid map is ignored and one without an ID adds no addresses`() {
        let results = [takeMap(leaders: []), takeMap(leaders: ["n2", "n2", "n2"])]
        #expect(results == [false, false] && selector.topology.leaderAddresses(of: key) == [nodes[0]])
        _ = takeMap(id: nil)
        expect(.use(controller), at: 0)
    }
}
