import KVProtocols
import KVReplication
import KVSystem
import KVTestSupport
import NIOCore
import NIOPosix
import Synchronization
import Testing

@testable import KVNode

/// Watches a cluster through a node that leads only some of its partitions.
@Suite(.serialized) struct WatchingTests {
    /// The events that one listener has received.
    private final class Listener: Sendable {
        struct Heard {
            var changes: [ChosenChange] = []
            var resets = 0
            var cursor: WatchCursor?
        }

        let heard = Mutex(Heard())
        let offers = Atomic(0)

        func take(_ news: WatchReport) {
            heard.withLock { heard in
                heard.changes += news.changes
                heard.resets += news.isReset ? 1 : 0
                heard.cursor = news.cursor
            }
        }

        var resets: Int { heard.withLock { $0.resets } }
        var count: Int { heard.withLock { $0.changes.count } }
        var values: [String: [String]] {
            heard.withLock { heard in
                heard.changes.reduce(into: [:]) { values, change in
                    let value = change.record.value.map { String(decoding: $0, as: UTF8.self) } ?? "deleted"
                    values[change.key.description, default: []].append(value)
                }
            }
        }
    }

    private func listen(_ node: Node, prefix: String = "", after: WatchCursor? = nil, loop: (any EventLoop)? = nil) -> (
        Listener, Task<Void, any Error>
    ) {
        let listener = Listener()
        var request = WatchRequest(prefix: Array(prefix.utf8), values: true, after: after)
        request.fastPath = loop.map { loop in
            WatchFastPath(on: loop) { news in
                #expect(loop.inEventLoop)
                guard listener.offers.add(1, ordering: .relaxed).newValue % 3 != 0 else { return false }
                listener.take(news)
                return true
            }
        }
        return (listener, Task { [request] in try await node.watch(request) { listener.take($0) } })
    }

    private func put(_ node: Node, _ key: String, _ value: String?) async throws {
        let key = try Key(key)
        let operation =
            value.map { Operation.put(key, value: Array($0.utf8), expiresAt: 0, .none) } ?? .delete(key, .none)
        let result = await node.execute(operation, timeoutMilliseconds: 10_000)
        guard case .written = result.outcome else {
            throw TestFailure(what: "a write of \(key), got \(result.outcome)")
        }
    }

    @Test func everyChangeIsDeliveredOnceAndInOrder() async throws {
        let cluster = try TestCluster()
        let members = try await cluster.startSettled()
        try await put(members[0].node, "watched/before", "old")
        let (all, watching) = listen(members[1].node)
        let (some, watchingSome) = listen(
            members[2].node, prefix: "watched/", loop: MultiThreadedEventLoopGroup.singleton.next())
        try await eventually("both may begin") { all.resets == 1 && some.resets == 1 }
        for round in 0..<5 {
            for index in 0..<20 {
                try await put(members[index % 4].node, "\(index % 2 == 0 ? "watched" : "other")/\(index)", "\(round)")
            }
        }
        try await put(members[3].node, "watched/0", nil)
        let rounds = (0..<5).map { "\($0)" }
        var expected: [String: [String]] = [:]
        for index in 0..<20 { expected["\(index % 2 == 0 ? "watched" : "other")/\(index)"] = rounds }
        expected["watched/0"]?.append("deleted")
        // Changes of different partitions are sent concurrently, so the last write need not be the last one reported.
        let count = expected.values.reduce(0) { $0 + $1.count }
        try await eventually("everything is told") { all.count >= count }
        try await eventually("also to the other") { some.count >= count / 2 + 1 }
        #expect(all.values == expected)
        #expect(some.values == expected.filter { $0.key.hasPrefix("watched/") })
        #expect(all.resets == 1 && some.resets == 1)
        try await eventually("the shortcut has declined a report") { some.offers.load(ordering: .relaxed) >= 3 }
        watching.cancel()
        watchingSome.cancel()
        try await cluster.end(members)
    }

    @Test func aWatchResumesOnAnotherNodeAndAfterAFailover() async throws {
        let cluster = try TestCluster(failAfter: 4_000, replaceAfter: 600_000)
        var members = try await cluster.startSettled()
        let (first, watching) = listen(members[1].node)
        try await eventually("it may begin") { first.resets == 1 }
        for index in 0..<40 { try await put(members[0].node, "key\(index)", "first") }
        try await eventually("everything is told") { first.values.count == 40 }
        watching.cancel()
        let cursor = try #require(first.heard.withLock { $0.cursor })
        #expect(WatchCursor(bytes: cursor.bytes) == cursor)

        // Some of the changes that no listener is watching go through a leader that then stops.
        for index in 0..<20 { try await put(members[0].node, "key\(index)", "second") }
        try await cluster.stop(members.removeFirst())
        for index in 20..<40 { try await put(members[0].node, "key\(index)", index % 2 == 0 ? "second" : nil) }
        let (second, watchingAgain) = listen(members[2].node, after: cursor)
        try await eventually("what was missed is told") { second.values.count == 40 }
        for index in 0..<40 {
            let last = index >= 20 && index % 2 == 1 ? "deleted" : "second"
            #expect(second.values["key\(index)"] == [last], "key\(index)")
        }
        #expect(second.resets == 0)
        watchingAgain.cancel()
        try await cluster.end(members)
    }

    /// The versions of another cluster can look valid here, and would hide or repeat changes.
    @Test func anotherClustersCursorIsIgnored() async throws {
        let cluster = try TestCluster(nodes: 3)
        let members = try await cluster.startSettled()
        let (first, watching) = listen(members[1].node)
        try await eventually("it may begin") { first.resets == 1 }
        watching.cancel()
        var cursor = try #require(first.heard.withLock { $0.cursor })
        cursor.cluster ^= 1
        try await put(members[0].node, "earlier", "1")
        let (second, watchingAgain) = listen(members[1].node, after: cursor)
        try await eventually("it starts with a reset") { second.resets == 1 }
        try await put(members[0].node, "later", "2")
        try await eventually("the later change arrives") { second.values["later"] == ["2"] }
        #expect(second.values["earlier"] == nil)
        watchingAgain.cancel()
        try await cluster.end(members)
    }

    /// As in an import into one partition, far more is written at a time than a leader keeps in memory.
    @Test func concurrentLargeWritesResetNoWatcher() async throws {
        let cluster = try TestCluster(nodes: 3)
        let members = try await cluster.startSettled()
        let (live, watching) = listen(members[1].node)
        try await eventually("it may begin") { live.resets == 1 }
        let cursor = try #require(live.heard.withLock { $0.cursor })
        let values = Dictionary(
            uniqueKeysWithValues: (0..<16).map { ("{one}\($0)", [String(repeating: "v", count: 500_000) + "\($0)"]) })
        try await withThrowingTaskGroup { tasks in
            for (key, value) in values { tasks.addTask { try await put(members[0].node, key, value[0]) } }
            try await tasks.waitForAll()
        }
        let (late, watchingLate) = listen(members[2].node, after: cursor)
        try await eventually("both have every value") { live.count == values.count && late.count == values.count }
        #expect(live.resets == 1 && late.resets == 0)
        let areIntact = live.values == values && late.values == values
        #expect(areIntact)
        for task in [watching, watchingLate] { task.cancel() }
        try await cluster.end(members)
    }

    @Test func aWatcherDisconnectedForTooLongGetsAReset() async throws {
        let cluster = try TestCluster(nodes: 3)
        let members = try await cluster.startSettled()
        let (first, watching) = listen(members[1].node)
        try await eventually("it may begin") { first.resets == 1 }
        watching.cancel()
        let cursor = try #require(first.heard.withLock { $0.cursor })
        // More changes of one partition than any member remembers, and more bytes than the leader keeps of a burst.
        let (key, padding) = (try Key("key"), [UInt8](repeating: 0, count: 2_000))
        let number = 3 * MachineSettings().recentChanges + 10
        await withTaskGroup { tasks in
            for index in 0..<number {
                tasks.addTask {
                    _ = await members[0].node.execute(
                        .put(key, value: padding + "\(index)".utf8, expiresAt: 0, .none), timeoutMilliseconds: 120_000)
                }
            }
        }
        let (second, watchingAgain) = listen(members[2].node, after: cursor)
        try await eventually("it is told that something is lost") { second.resets == 1 }
        watchingAgain.cancel()
        try await cluster.end(members)
    }

    /// An expired value that is never read would occupy disk space forever, and watchers would never see it expire.
    @Test func anExpiredValueIsDeletedWithoutBeingRead() async throws {
        let cluster = try TestCluster()
        let members = try await cluster.startSettled()
        let (listener, watching) = listen(members[1].node)
        try await eventually("it may begin") { listener.resets == 1 }
        let end = Clocks.wallMilliseconds() + 300
        for index in 0..<10 {
            let put = Operation.put(
                try Key("key\(index)"), value: [1], expiresAt: index == 9 ? end + 3_600_000 : end, .none)
            let result = await members[index % 4].node.execute(put, timeoutMilliseconds: 10_000)
            guard case .written = result.outcome else { throw TestFailure(what: "a write, got \(result.outcome)") }
        }
        try await eventually("nine are deleted") {
            listener.heard.withLock { $0.changes.count { $0.record.isTombstone && $0.record.expiresAt == end } } == 9
        }
        #expect(Clocks.wallMilliseconds() >= end)
        // The last put may come from another leader, after the deletions.
        try await eventually("every change arrives") { listener.heard.withLock { $0.changes.count } >= 19 }
        #expect(listener.heard.withLock { $0.changes.count } == 19)
        watching.cancel()
        try await cluster.end(members)
    }

    @Test func `a renewal emits no event unless it changes the value, and a put can keep the expiry`() async throws {
        let cluster = try TestCluster(nodes: 3)
        let members = try await cluster.startSettled()
        let (listener, watching) = listen(members[1].node)
        try await eventually("it may begin") { listener.resets == 1 }
        let (key, end) = (try Key("key"), Clocks.wallMilliseconds() + 3_600_000)
        var turn = 0
        func apply(_ operation: Operation) async throws -> Record {
            turn += 1
            _ = await members[turn % 3].node.execute(operation, timeoutMilliseconds: 10_000)
            let outcome = await members[0].node.execute(.get(key), timeoutMilliseconds: 10_000).outcome
            guard case .value(let record) = outcome else { throw TestFailure(what: "a value, got \(outcome)") }
            return record
        }
        func put(_ value: String, _ expiry: UInt64, _ condition: Condition = .none) -> Operation {
            .put(key, value: Array(value.utf8), expiresAt: expiry, condition)
        }
        let first = try await apply(put("a", Operation.keptExpiry))
        let renewed = try await apply(put("a", end, .renewal(first.version)))
        #expect(first.expiresAt == 0 && renewed.expiresAt == end && renewed.version > first.version)
        #expect(try await apply(put("a", end + 1, .renewal(first.version))) == renewed)
        _ = try await apply(put("b", end, .renewal(renewed.version)))
        #expect(try await apply(put("c", Operation.keptExpiry)).expiresAt == end)
        let transaction = Transaction(tests: [], then: [put("d", Operation.keptExpiry)], otherwise: [])
        #expect(try await apply(.transaction(transaction)).expiresAt == end)
        try await eventually("the last put arrives") { listener.values["key"]?.last == "d" }
        #expect(listener.values["key"] == ["a", "b", "c", "d"])
        watching.cancel()
        try await cluster.end(members)
    }

    @Test func aCursorRoundTripsAndMalformedBytesAreRejected() {
        var cursor = WatchCursor(cluster: 7, partitions: 3)
        cursor.versions[1] = Version(ballot: Ballot(counter: 300, node: NodeID(2)), sequence: 70_000)
        cursor.versions[2] = Version(ballot: Ballot(counter: 300, node: NodeID(2)), sequence: 1)
        #expect(WatchCursor(bytes: cursor.bytes) == cursor)
        for length in 0..<cursor.bytes.count { #expect(WatchCursor(bytes: Array(cursor.bytes.prefix(length))) == nil) }
        #expect(WatchCursor(bytes: cursor.bytes + [0]) == nil)
        #expect(WatchCursor(bytes: [UInt8](repeating: 0xFF, count: 40)) == nil)
    }
}
