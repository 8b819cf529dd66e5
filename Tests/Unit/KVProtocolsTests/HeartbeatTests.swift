import Foundation
import KVProtocols
import Testing

/// A field that the JSON encoding omitted would never arrive, and nothing else would detect that.
@Suite struct HeartbeatTests {
    private let ledger = TokenLedger(
        tokens: [.init(name: "a", sha256: "b", rights: "read", prefix: "c")], revoked: ["d"])

    private func arrives<Message: Codable & Equatable>(_ message: Message, local: String = "") throws {
        for (name, value) in Mirror(reflecting: message).children where name != local {
            let isAbsent =
                Mirror(reflecting: value).displayStyle == .optional && Mirror(reflecting: value).children.isEmpty
            #expect(!isAbsent, "the test sends no \(name ?? "")")
        }
        #expect(try JSONDecoder().decode(Message.self, from: JSONEncoder().encode(message)) == message)
    }

    @Test func `every heartbeat field survives a round trip`() throws {
        var heartbeat = Heartbeat(
            name: "worker1", node: NodeID(1), cluster: 2, incarnation: 3, boot: 4, durable: 5, address: "127.0.0.1:1",
            peerAddress: "127.0.0.1:2", zone: "a", mapEpoch: 6, backend: "lmdb", health: .init(ok: true, reasons: []),
            keys: 7, bytesOnDisk: 8, leading: [], version: "1", weight: 100, level: 6, wallMilliseconds: 9,
            policy: .standard)
        heartbeat.mapChecksum = 10
        heartbeat.clusterName = "demo"
        heartbeat.unreachable = [NodeID(2)]
        heartbeat.unnamed = [NodeID(3)]
        heartbeat.unstable = [NodeID(5)]
        heartbeat.following = [PartitionID(6)]
        heartbeat.bytesForMoves = 7
        heartbeat.failures = [
            FailedRequests(
                isWrite: true, cause: .link, node: NodeID(2), partitions: [PartitionID(1)], sinceFirst: 9, sinceLast: 8)
        ]
        (heartbeat.isStopping, heartbeat.isFull) = (true, true)
        heartbeat.setAside = ["a"]
        heartbeat.certificateEnd = 11
        heartbeat.unflushed = 18
        var traffic = Traffic()
        traffic.reads[1] = 12
        (traffic.refused, traffic.unknown, traffic.disk) = (13, 14, .init(size: 16, free: 15))
        heartbeat.traffic = traffic
        heartbeat.holdings = Holdings(fence: 17, map: nil, partitions: [])
        heartbeat.conditions = [HealthFinding(.diskStalled, "hung", milliseconds: 19)]
        heartbeat.corruption = CorruptionReport(quarantined: [PartitionID(20)], quarantines: 21, mismatches: 22)
        heartbeat.ticket = JoinTicket(cluster: 23, invitation: 24)
        heartbeat.tokens = TokenReport(digest: "25", saved: true, ledger: ledger)
        (heartbeat.settings, heartbeat.controlAddress) = ("{}", "127.0.0.1:3")
        heartbeat.system = .init(partition: .system, ballot: .zero, epoch: 26, synced: true, lagging: [])
        (heartbeat.pendingFence, heartbeat.settingsChecksum) = (27, 28)
        (heartbeat.backendChange, heartbeat.gainsFromMigration) = (BackendChange(id: 29, from: "a", to: "b"), true)
        (heartbeat.backendName, heartbeat.bytesReusable) = ("page", 30)
        (heartbeat.bytesReserved, heartbeat.bytesFree) = (31, 39)
        var latency = LatencyReport(milliseconds: 31)
        let summary = LatencyReport.Summary(count: 32, p50: 33, p99: 34)
        (latency.commit, latency.read, latency.journalSync) = (summary, summary, summary)
        latency.committedOperations = 35
        heartbeat.latency = latency
        (heartbeat.isUnconfirmed, heartbeat.isCopy, heartbeat.hasDetectedCluster) = (true, true, true)
        (heartbeat.dropped, heartbeat.isServing, heartbeat.servedBoot) = ([NodeID(4)], true, 2)
        heartbeat.leftBehind = LeftBehind(node: NodeID(1), witness: NodeID(2), mapEpoch: 3, wasServing: true)
        heartbeat.dropClaimants = ["worker5"]
        heartbeat.notes = ["has a note"]
        heartbeat.limits = RequestSizeLimits(value: 1, redisValue: 2, body: 3)
        heartbeat.launch = NodeLaunch(
            directory: "/d", arguments: ["--name", "n"], isJoined: true, mayCreateCluster: true)
        heartbeat.rollout = RolloutQuery(next: "worker1")
        heartbeat.isLeaving = true
        heartbeat.caExpiry = 36
        heartbeat.health.add(HealthFinding(.storageDegraded, "full"))
        heartbeat.absences = [Absence(nodes: [NodeID(2)], sinceStart: 41, sinceEnd: 40)]
        heartbeat.history = [TrafficSample(node: NodeID(1), scale: 1, bucket: 42, values: [0.5, nil])]
        heartbeat.audit = [
            AuditRecord(
                id: "a", timeMs: 37, action: "token.add", target: "b", token: "c", client: "d", via: "e", outcome: "ok")
        ]
        try arrives(heartbeat, local: "certificateStart")
        // A sender must not be able to state the date of its own certificate.
        heartbeat.certificateStart = 38
        #expect(try JSONDecoder().decode(Heartbeat.self, from: JSONEncoder().encode(heartbeat)).certificateStart == nil)
    }

    @Test func `every reply field survives a round trip`() throws {
        let map = ClusterMap(cluster: 1, name: "demo", epoch: 2, policy: .standard, nodes: [], partitions: [], level: 6)
        var reply = HeartbeatReply(
            verdict: .welcome, reason: "because", cluster: 1, node: NodeID(2), map: map, nextMilliseconds: 3)
        (reply.controller, reply.mapEpoch, reply.fence, reply.missedBy) = (4, 5, 6, [NodeID(7)])
        reply.silent = [NodeID(5)]
        reply.isYielding = true
        reply.compaction = 10
        reply.rollout = RolloutQuery.Status(obstacle: "lagging")
        (reply.tokens, reply.ballot, reply.isRelay) = (ledger, Ballot(counter: 8, node: NodeID(9)), true)
        (reply.audited, reply.suspendsLinks, reply.isCopy, reply.isDropped) = (true, true, true, true)
        reply.isProvisional = true
        reply.departure = Departure(.draining, "a")
        (reply.lostPartitions, reply.lostAt) = ([7], 8)
        reply.history = [TrafficSample(node: NodeID(1), scale: 1, bucket: 9, values: [0.5, nil])]
        try arrives(reply)
    }
}
