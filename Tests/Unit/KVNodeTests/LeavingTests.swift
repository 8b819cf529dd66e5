import KVController
import KVProtocols
import KVReplication
import KVTestSupport
import Synchronization
import Testing

@testable import KVNode

/// Nodes that shut down while clients are working.
@Suite(.serialized) struct LeavingTests {
    /// The responses to clients that increment one key each.
    private final class Tally: Sendable {
        struct Counts: Sendable {
            var done = 0
            var unknown = 0
        }

        let counts = Mutex(Counts())
        /// The nodes that clients can currently use.
        let nodes: Mutex<[Node]>

        init(_ nodes: [Node]) { self.nodes = Mutex(nodes) }

        var done: Int { counts.withLock { $0.done } }
    }

    /// Increments until cancelled, at each node in turn.
    /// - Returns: how many increments succeeded.
    private func count(_ key: Key, _ tally: Tally) async -> Int64 {
        var (turn, done) = (0, Int64(0))
        while !Task.isCancelled {
            turn += 1
            let node = tally.nodes.withLock { $0[turn % $0.count] }
            switch await node.execute(.increment(key, by: 1), timeoutMilliseconds: 5_000).outcome {
            case .written:
                done += 1
                tally.counts.withLock { $0.done += 1 }
            case .unknown: tally.counts.withLock { $0.unknown += 1 }
            default: break  // rejected: nothing was written, so the next node is tried
            }
        }
        return done
    }

    @Test(arguments: [3, 4]) func noOutcomeIsUnknownDuringARollingRestart(nodes: Int) async throws {
        let cluster = try TestCluster(nodes: nodes, failAfter: 10_000, replaceAfter: 60_000)
        var members = try await cluster.startSettled()
        let tally = Tally(members.map(\.node))
        let keys = try (0..<8).map { try Key("counter\($0)") }
        let clients = keys.map { key in Task { await count(key, tally) } }
        for index in members.indices {
            let member = members[index]
            // The node stops like a server: it serves clients until other nodes are the leaders, and the clients then
            // go elsewhere.
            await member.node.leave()
            #expect(await member.node.status().leading == 0)
            #expect(await member.node.status().isReady == false)
            let others = members.filter { $0.name != member.name }.map(\.node)
            tally.nodes.withLock { $0 = others }
            try await cluster.stop(member)
            members[index] = try cluster.start(index)
            let started = members[index].node
            try await eventually("\(member.name) serves again") {
                let status = await started.status()
                return status.isReady && status.leaderless == 0 && status.connectedPeers == nodes - 1
            }
            tally.nodes.withLock { [members] in $0 = members.map(\.node) }
            let before = tally.done
            try await eventually("clients go on") { tally.done >= before + 50 }
        }
        for client in clients { client.cancel() }
        var results: [Int64] = []
        for client in clients { results.append(await client.value) }
        #expect(tally.counts.withLock { $0.unknown } == 0)
        for (key, result) in zip(keys, results) {
            let response = await members[0].node.execute(.increment(key, by: 0), timeoutMilliseconds: 10_000)
            guard case .written(_, _, _, let value) = response.outcome else {
                Issue.record("\(key): \(response.outcome)")
                continue
            }
            #expect(value == result, "\(key) was counted twice, or not at all")
        }
        try await cluster.end(members)
    }

    /// There is no node to transfer leadership to, and none that could come back.
    @Test func aSingleNodeStopsImmediately() async throws {
        let cluster = try TestCluster(nodes: 1)
        let members = try cluster.startAll()
        let response = await members[0].node.execute(
            .put(try Key("a"), value: [1], expiresAt: 0, .none), timeoutMilliseconds: 10_000)
        guard case .written = response.outcome else { throw TestFailure(what: "a write, got \(response.outcome)") }
        let begun = ContinuousClock.now
        try await cluster.end(members)
        #expect(ContinuousClock.now - begun < .seconds(5))
    }

    @Test func theControllerIsNotifiedThatANodeIsStopping() async throws {
        let cluster = try TestCluster(nodes: 3)
        let members = try cluster.startAll()
        try await eventually("there is a map") { await members[0].node.status().isReady }
        await members[0].node.leave()
        #expect(await cluster.controller.doubtfulNodes().contains("worker1"))
        try await cluster.end(members)
    }
}
