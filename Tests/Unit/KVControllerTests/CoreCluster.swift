import KVDocuments
import KVProtocols
import Testing

@testable import KVController

/// Drives a `ControllerCore` synchronously with the nodes of a `FakeCluster`.
struct CoreCluster {
    private struct Generator: RandomNumberGenerator {
        var state: UInt64

        mutating func next() -> UInt64 {
            state = state &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
            return state
        }
    }

    var fake: FakeCluster
    private(set) var core: ControllerCore
    private(set) var replies: [HeartbeatReply] = []

    init(seed: UInt64 = 1, backend: FakeBackend = FakeBackend()) throws {
        fake = try FakeCluster(four, partitions: 8)
        fake.syncAfter = 0
        core = try Self.makeCore(fake, backend, seed: seed)
        try run(3000)
    }

    private static func makeCore(_ fake: FakeCluster, _ backend: FakeBackend, seed: UInt64) throws -> ControllerCore {
        try ControllerCore(
            settings: fake.settings, backend: backend, logger: FakeCluster.silent, clock: fake.clock.clock,
            random: Generator(state: seed))
    }

    mutating func loseController() throws { core = try Self.makeCore(fake, FakeBackend(), seed: core.clusterID) }

    mutating func restartController(_ backend: FakeBackend) throws {
        core.flush()
        core = try Self.makeCore(fake, backend, seed: UInt64(fake.clock.now))
    }

    func heartbeat(_ index: Int) -> Heartbeat {
        var heartbeat = fake.heartbeat(of: fake.nodes[index], core.clusterMap)
        fake.nodes[index].adjust(&heartbeat)
        return heartbeat
    }

    mutating func take(_ reply: HeartbeatReply, at index: Int) {
        var node = fake.nodes[index]
        replies.append(reply)
        (node.isAsked, node.fence) = (reply.fence != nil, max(node.fence, reply.fence ?? 0))
        if reply.verdict == .newIdentity { (node.id, node.cluster) = (reply.node, reply.cluster) }
        if let map = reply.map { node.take(map) }
        fake.nodes[index] = node
    }

    /// Runs until the recovery has a result.
    mutating func recover(_ request: RecoveryRequest) throws -> RecoveryDocument {
        try core.beginRecovery(request)
        while true {
            try run(500)
            if let document = try core.pollRecovery() { return document }
        }
    }

    mutating func run(_ milliseconds: Int) throws {
        for _ in 0..<milliseconds / 500 {
            fake.clock.advance(500)
            for index in fake.nodes.indices where fake.nodes[index].isUp {
                take(try core.heartbeat(heartbeat(index)), at: index)
            }
            core.tick(nowMilliseconds: fake.clock.now)
            #expect(core.checkInvariants() == [])
        }
    }
}
