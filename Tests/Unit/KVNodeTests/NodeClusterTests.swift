import KVController
import KVDocuments
import KVProtocols
import KVReplication
import KVTestSupport
import Testing

@testable import KVNode

@Suite(.serialized) struct NodeClusterTests {
    private func put(_ node: Node, _ key: String, _ value: String) async throws -> OperationResult {
        await node.execute(
            .put(try Key(key), value: Array(value.utf8), expiresAt: 0, .none), timeoutMilliseconds: 10_000)
    }

    private func get(_ node: Node, _ key: String) async throws -> String? {
        let result = await node.execute(.get(try Key(key)), timeoutMilliseconds: 10_000)
        switch result.outcome {
        case .value(let record): return record.value.map { String(decoding: $0, as: UTF8.self) }
        case .absent: return nil
        default: throw TestFailure(what: "a read of \(key), got \(result.outcome)")
        }
    }

    private func isWritten(_ result: OperationResult) -> Bool {
        if case .written = result.outcome { true } else { false }
    }

    @Test func aWriteThroughOneNodeIsReadableOnEveryNode() async throws {
        let cluster = try TestCluster()
        let members = try await cluster.startSettled()
        for index in 0..<40 {
            let result = try await put(members[index % 4].node, "key\(index)", "value\(index)")
            #expect(isWritten(result), "\(result.outcome)")
        }
        for member in members {
            for index in 0..<40 { #expect(try await get(member.node, "key\(index)") == "value\(index)") }
            #expect(try await get(member.node, "nothing") == nil)
        }
        let list = await members[0].node.list(
            ListRequest(prefix: Array("key".utf8), after: nil, limit: 1_000, values: true, localOnly: false))
        #expect(list.entries.map(\.key.description) == (0..<40).map { "key\($0)" }.sorted())
        #expect(list.incomplete.isEmpty)
        // During an election there is no leader, or two nodes believe that they are the leader.
        try await eventually("one of three replicas leads") {
            let replicas = await members[1].node.replicas(of: try Key("key7")).replicas
            return replicas.count == 3 && replicas.filter(\.isLeader).count == 1
        }
        try await cluster.end(members)
    }

    @Test func aLeaderTracesAWriteAcrossItsMembers() async throws {
        let cluster = try TestCluster()
        let members = try await cluster.startSettled()
        let key = try Key("traced")
        let put = Operation.put(key, value: [1], expiresAt: 0, .none)
        var (asked, found): (Node, WritePath?) = (members[0].node, nil)
        // In a new cluster, leadership is still moving to the preferred members.
        try await eventually("the leader is asked") {
            let leader = await asked.execute(put, timeoutMilliseconds: 10_000).leader
            asked = members.first { $0.name == leader }?.node ?? asked
            // A conditional write is proposed only after a second replica has confirmed the key's version.
            let conditional = Operation.put(key, value: [2], expiresAt: 0, .present)
            let (result, path) = await asked.trace(conditional, timeoutMilliseconds: 10_000)
            #expect(isWritten(result))
            found = path
            return found != nil
        }
        let path = try #require(found)
        let replicas = await asked.replicas(of: key).replicas.map(\.node)
        #expect(Set(path.members.map(\.node)) == Set(replicas))
        let stored = path.members.compactMap(\.onDisk)
        #expect(stored.count >= 2, "a write quorum had it before it was answered")
        #expect(stored.allSatisfy { $0 > 0 && $0 <= path.chosen })
        for member in members {
            let (result, path) = await member.node.trace(put, timeoutMilliseconds: 10_000)
            #expect(isWritten(result) && (path == nil || result.leader == member.name), "only the leader knows")
        }
        try await cluster.end(members)
    }

    @Test func aReplicaThatClaimsLeadershipOverridesThePresumedLeader() {
        func replica(_ name: String, leads: Bool = false, _ state: ReplicasReply.Replica.State = .ok)
            -> ReplicasReply.Replica
        {
            ReplicasReply.Replica(node: name, isLeader: leads, state: state, record: nil)
        }
        let others = [replica("a"), replica("b", .unreachable)]
        #expect(Node.leaderName(others + [replica("c", leads: true)], presumed: "a") == "c")
        #expect(Node.leaderName(others, presumed: "a") == nil, "it says that it does not")
        #expect(Node.leaderName(others, presumed: "b") == "b", "it may")
        #expect(Node.leaderName(others, presumed: nil) == nil)
    }

    @Test func peerTrafficIsCountedAsSentAndReceivedBytes() async throws {
        let cluster = try TestCluster()
        let members = try await cluster.startSettled()
        let value = String(repeating: "v", count: 10_000)
        for index in 0..<20 {
            let result = try await put(members[index % 4].node, "key\(index)", value)
            #expect(isWritten(result), "\(result.outcome)")
        }
        // Each value goes to two members, though one of them may get it only once it is connected.
        for name in ["peer_sent_bytes", "peer_received_bytes"] {
            try await eventually("\(name) counts every value twice") {
                var bytes: UInt64 = 0
                for member in members {
                    bytes += await member.node.status().counters.first { $0.name == name }?.value ?? 0
                }
                return bytes >= 2 * 20 * 10_000
            }
        }
        try await cluster.end(members)
    }

    @Test func aStoppedNodeReportsItsListingsAsIncomplete() async throws {
        let cluster = try TestCluster()
        let members = try await cluster.startSettled()
        try await cluster.stop(members[0])
        for localOnly in [true, false] {
            let page = await members[0].node.list(
                ListRequest(prefix: [], after: nil, limit: 10, values: false, localOnly: localOnly))
            #expect(page.entries.isEmpty)
            #expect(page.incomplete.count == TestCluster.partitions, "local only: \(localOnly)")
        }
        try await cluster.end(Array(members.dropFirst()))
    }

    /// Whether or not its first records have reached the disk, the next process finds a valid directory.
    @Test func aNodeStoppedDuringStartupStopsCleanly() async throws {
        let cluster = try TestCluster()
        for _ in 0..<5 { try await cluster.stop(try cluster.start(0)) }
        let members = try await cluster.startSettled()
        let result = try await put(members[0].node, "key", "value")
        #expect(isWritten(result), "\(result.outcome)")
        try await cluster.end(members)
    }

    @Test func aListingOfLargeValuesTakesSeveralPages() async throws {
        let cluster = try TestCluster()
        let members = try await cluster.startSettled()
        let large = String(repeating: "x", count: 1 << 20)
        for index in 0..<9 {
            let result = try await put(members[index % 4].node, "large\(index)", large)
            #expect(isWritten(result), "\(result.outcome)")
        }
        var seen: [String] = []
        var pages = 0
        var after: Key?
        repeat {
            let page = await members[0].node.list(
                ListRequest(prefix: Array("large".utf8), after: after, limit: 100, values: true, localOnly: false))
            #expect(page.incomplete.isEmpty)
            #expect(page.entries.reduce(0) { $0 + ($1.record.value?.count ?? 0) } <= PageLimits.maximumValueBytes)
            seen += page.entries.map(\.key.description)
            pages += 1
            after = page.resumeAfter
        } while after != nil && pages < 20
        #expect(seen == (0..<9).map { "large\($0)" })
        #expect(pages >= 3)
        try await cluster.end(members)
    }

    @Test func aFailedNodeIsReplacedAndNoAcknowledgedWriteIsLost() async throws {
        let cluster = try TestCluster(failAfter: 4_000)
        var members = try await cluster.startSettled()
        for index in 0..<40 { _ = try await put(members[0].node, "key\(index)", "before") }
        let gone = members.remove(at: 1)
        try await cluster.stop(gone)
        for index in 0..<40 {
            let result = try await put(members[index % 3].node, "key\(index)", "after")
            #expect(isWritten(result), "\(result.outcome)")
        }
        try await eventually("three live members everywhere") {
            let partitions = await cluster.controller.partitions().partitions
            return partitions.allSatisfy {
                $0.members.count == 3 && !$0.members.contains("worker2") && $0.previous == nil
            }
        }
        for index in 0..<40 { #expect(try await get(members[2].node, "key\(index)") == "after") }
        members.append(try cluster.start(1))
        try await eventually("the node that returned holds replicas again") {
            let partitions = await cluster.controller.partitions().partitions
            return partitions.contains { $0.members.contains("worker2") }
                && partitions.allSatisfy { $0.previous == nil }
        }
        for member in members {
            for index in 0..<40 { #expect(try await get(member.node, "key\(index)") == "after") }
        }
        // Leaders have changed without notice to the nodes that hold no replica, which must still find them.
        for member in members {
            let list = await member.node.list(
                ListRequest(prefix: [], after: nil, limit: 1_000, values: false, localOnly: false))
            #expect(list.entries.count == 40, "through \(member.name), without \(list.incomplete)")
        }
        try await cluster.end(members)
    }

    @Test func dataSurvivesAStopOfAllNodes() async throws {
        let cluster = try TestCluster()
        var members = try await cluster.startSettled()
        for index in 0..<20 { _ = try await put(members[0].node, "key\(index)", "kept") }
        for member in members { try await cluster.stop(member) }
        members = try await cluster.startSettled()
        for index in 0..<20 { #expect(try await get(members[index % 4].node, "key\(index)") == "kept") }
        try await cluster.end(members)
    }

    @Test func conditionsAreEvaluatedAgainstTheLatestWrite() async throws {
        let cluster = try TestCluster()
        let members = try await cluster.startSettled()
        let key = try Key("counter")
        let created = await members[0].node.execute(
            .put(key, value: Array("1".utf8), expiresAt: 0, .absent), timeoutMilliseconds: 10_000)
        guard case .written(let version, _, _, _) = created.outcome else {
            throw TestFailure(what: "a create, got \(created.outcome)")
        }
        let again = await members[1].node.execute(
            .put(key, value: Array("2".utf8), expiresAt: 0, .absent), timeoutMilliseconds: 10_000)
        #expect(again.outcome == .conditionFailed(current: version))
        await withTaskGroup(of: Void.self) { tasks in
            for member in members {
                tasks.addTask {
                    for _ in 0..<10 {
                        let result = await member.node.execute(.increment(key, by: 1), timeoutMilliseconds: 10_000)
                        if case .written = result.outcome { continue }
                        Issue.record("an increment through \(member.name) ended as \(result.outcome)")
                    }
                }
            }
        }
        #expect(try await get(members[2].node, "counter") == "41")
        try await cluster.end(members)
    }

    @Test func withoutAQuorumAWriteIsRejectedAndNeverBecomesVisible() async throws {
        let cluster = try TestCluster(nodes: 3)
        var members = try await cluster.startSettled()
        #expect(isWritten(try await put(members[0].node, "key", "old")))
        try await eventually("the node has met its peers") { await members[0].node.status().connectedPeers == 2 }
        let second = members.remove(at: 2)
        let first = members.remove(at: 1)
        try await cluster.stop(second)
        try await cluster.stop(first)
        // Until the node has noticed that its links are closed it still proposes, and the outcome is unknown.
        try await eventually("the survivor sees that it is alone") {
            await members[0].node.status().connectedPeers == 0
        }
        let result = await members[0].node.execute(
            .put(try Key("key"), value: Array("new".utf8), expiresAt: 0, .none), timeoutMilliseconds: 2_000)
        switch result.outcome {
        case .rejected(.noQuorum(let reachable, let required)):
            #expect(reachable == 1)
            #expect(required == 2)
        default: Issue.record("expected a refusal, got \(result.outcome)")
        }
        members.append(try cluster.start(1))
        #expect(try await get(members[1].node, "key") == "old")
        try await cluster.end(members)
    }

    /// A node that was never connected must count as down. The test above revealed this case on a slow machine.
    @Test func aNodeThatWasDownBeforeThisOneStartedDoesNotCountTowardAQuorum() async throws {
        let cluster = try TestCluster(nodes: 3)
        let members = try await cluster.startSettled()
        #expect(isWritten(try await put(members[0].node, "key", "old")))
        for member in members { try await cluster.stop(member) }
        let first = try cluster.start(0)
        let second = try cluster.start(1)
        #expect(isWritten(try await put(first.node, "key", "new")))
        try await cluster.stop(second)
        try await eventually("a write is refused instead of proposed") {
            let result = await first.node.execute(
                .put(try Key("key"), value: [], expiresAt: 0, .none), timeoutMilliseconds: 300)
            if case .rejected(.noQuorum(reachable: 1, required: 2)) = result.outcome { return true }
            return false
        }
        try await cluster.end([first])
    }
}
