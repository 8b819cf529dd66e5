import KVController
import KVDocuments
import KVProtocols
import KVReplication
import KVTestSupport
import Testing

@testable import KVNode

/// Clusters in which some nodes cannot connect to others.
@Suite(.serialized, .timeLimit(.minutes(2))) struct LinkTests {
    private typealias Cut = TestCluster.Cut

    private func isWritten(_ node: Node, _ key: String) async throws -> Bool {
        let result = await node.execute(
            .put(try Key(key), value: [1], expiresAt: 0, .none), timeoutMilliseconds: 5_000)
        if case .written = result.outcome { return true }
        print("\(key) was not written: \(result.outcome)")
        return false
    }

    /// The peer port is blocked on one machine, or in both directions.
    @Test(arguments: [false, true]) func anIsolatedNodeIsNotReady(isCutBothWays: Bool) async throws {
        let inwards = [Cut(from: 0, to: 2), Cut(from: 1, to: 2)]
        let outwards = [Cut(from: 2, to: 0), Cut(from: 2, to: 1)]
        let cluster = try TestCluster(nodes: 3, failAfter: 2_000, cuts: isCutBothWays ? inwards + outwards : inwards)
        let members = try cluster.startAll()
        try await eventually("the others serve") { try await isWritten(members[0].node, "key") }
        try await eventually("the node says that it is cut off") { await !members[2].node.status().isReady }
        let status = await members[2].node.status()
        #expect(status.reasonCodes.first == "isolated")
        #expect(await members[2].node.mayBeIsolatedOrBlocked())
        #expect(await !members[0].node.mayBeIsolatedOrBlocked())
        #expect(await members[0].node.status().isReady)
        try await eventually("the controller names the address") {
            await cluster.controller.health().reasons.contains { $0.contains("connect to worker3 at 127.0.0.1:") }
        }
        try await cluster.end(members)
    }

    /// Two of three nodes cannot reach each other, so the third forwards requests between them.
    @Test func requestsToAnUnreachableLeaderAreForwardedThroughAnotherNode() async throws {
        let cluster = try TestCluster(nodes: 3, cuts: [Cut(from: 0, to: 2), Cut(from: 2, to: 0)])
        let members = try cluster.startAll()
        try await eventually("every partition has a leader that the second node knows") {
            let status = await members[1].node.status()
            return status.mapEpoch > 0 && status.leaderless == 0
        }
        for member in members {
            // The second node can have its map and its leaders before another node has its map.
            try await eventually("\(member.name) has the map") { await member.node.status().mapEpoch > 0 }
            for index in 0..<20 { #expect(try await isWritten(member.node, "\(member.name)-\(index)")) }
            #expect(await member.node.status().isReady)
        }
        try await cluster.end(members)
    }
}
