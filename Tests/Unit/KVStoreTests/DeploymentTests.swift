import Foundation
import KVClient
import KVProtocols
import KVStoreTesting
import KVTestSupport
import Logging
import ServiceLifecycle
import Synchronization
import Testing

/// The behavior that a service needs from its node when instances start, stop and leave.
@Suite(.serialized) struct DeploymentTests {
    private struct Step: Service {
        let work: @Sendable () async throws -> Void

        func run() async throws { try await cancelWhenGracefulShutdown(work) }
    }

    private final class Journal: Sendable {
        private let recorded = Mutex<[String]>([])

        var lines: [String] { recorded.withLock { $0 } }

        func add(_ line: String) { recorded.withLock { $0.append(line) } }
    }

    private static let few: [String: OptionValue] = ["cluster.partitions": 4]
    private static let quiet = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }

    @Test func `a node is decommissioned or reports why it cannot be, and its peers stay in service`() async throws {
        try await withTestCluster(nodes: 4, settings: Self.few) { cluster in
            let (leaving, others) = (cluster.nodes[0], cluster.nodes.dropFirst())
            for node in cluster.nodes { try await node.waitUntilReady() }
            try await leaving.store.put("key", "value")
            try await leaving.decommission()
            try await leaving.decommission()
            #expect(await leaving.health().rolloutObstacle == "this node is being removed")
            #expect(try await leaving.store.get("key", as: String.self) == "value")
            let needed = try await #require(throws: StoreNode.Failure.self) {
                try await cluster.nodes[1].decommission()
            }
            #expect(needed.description.contains("needs 3 healthy nodes, but 2 would remain"))

            // Had the first node kept a replica, its partition would now lack a quorum.
            for index in [0, 3] { try await cluster.stop(index) }
            for number in 0..<16 { try await cluster.nodes[1].store.withTimeout(.seconds(60)).put("k\(number)", "v") }
            for node in others.dropLast() { #expect(await node.health().isReadyForRollout) }
            let stopped = try await #require(throws: StoreNode.Failure.self) { try await leaving.decommission() }
            #expect(stopped.description.contains("not running"))
            let late = try await #require(throws: StoreNode.Failure.self) {
                try await leaving.waitUntilReady(within: .milliseconds(100))
            }
            #expect(late.description.contains("has stopped"))
        }
    }

    @Test(arguments: [false, true])
    func `a node waits for lock and session holders, however its service group exits`(fails: Bool) async throws {
        let (site, journal) = (try Site(), Journal())
        let (node, ttl) = (try site.node(), Duration.seconds(3_600))
        let cleanUp: @Sendable () async throws -> Void = {
            journal.add("holding")
            try? await Task.sleep(for: ttl)
            try await Task {
                try await Task.sleep(for: .milliseconds(300))
                journal.add("held: \(try await node.store.count(prefix: "held/") > 0)")
            }.value
        }
        let lock = Step { try await node.store.withLock("held/lock", ttl: ttl) { _ in try await cleanUp() } }
        let session = Step {
            try await node.store.withSession(ttl: ttl) { session in
                try await session.put("held/key", "value")
                try await cleanUp()
            }
        }
        if fails {
            let sibling = Step {
                try await eventually { journal.lines.count == 2 }
                throw TestFailure(what: "the sibling")
            }
            let group = ServiceGroup(services: [node, lock, session, sibling], logger: Self.quiet)
            await #expect(throws: TestFailure.self) { try await group.run() }
        } else {
            // The holders are outside the group, so the shutdown reaches the node first.
            let group = ServiceGroup(services: [node], logger: Self.quiet)
            async let running: Void = group.run()
            let holders = [lock, session].map { step in Task { try await step.work() } }
            try await eventually { journal.lines.count == 2 }
            await group.triggerGracefulShutdown()
            try await eventually { await node.health().rolloutObstacle == "the node is stopping" }
            for holder in holders { holder.cancel() }
            try await running
        }
        #expect(journal.lines == ["holding", "holding", "held: true", "held: true"])
        #expect(try await node.withStore { try await $0.count(prefix: "held/") } == 0)
    }

    @Test func `a node stops even if a lock holder never returns, and does not release the lock`() async throws {
        let site = try Site()
        let node = try site.node()
        let running = Task { try await node.run() }
        let holder = Task {
            try await node.store.withLock("lock", ttl: .seconds(3_600)) { _ in
                running.cancel()
                try await Task.sleep(for: .seconds(3_600))
            }
        }
        try await running.value
        #expect(site.log.lines.contains { $0.contains("stopping while locks or sessions are in use") })
        try await node.withStore { store in
            let entry = try await store.get("lock")
            #expect(entry != nil)
            holder.cancel()
            _ = await holder.result
        }
    }

    @Test func `there is one leader at a time, and leadership ends on a stop, a lost lock or an error`() async throws {
        let (site, journal) = (try Site(), Journal())
        try await site.node().withStore { store in
            func join(_ name: String, ttl: Duration) -> (LeaderElection, Task<Void, any Error>) {
                let election = LeaderElection("leader", store: store, ttl: ttl, label: name, logger: Self.quiet) { _ in
                    journal.add("\(name) leads")
                    defer { journal.add("\(name) ends") }
                    while try await store.get("fail") == nil { try await Task.sleep(for: .milliseconds(20)) }
                    throw TestFailure(what: "the work")
                }
                return (election, Task { try await election.run() })
            }
            let (election, first) = join("a b", ttl: .seconds(3_600))
            try await eventually { try await election.leader() == "a b" && journal.lines.count == 1 }
            let (_, second) = join("c", ttl: .seconds(10))
            first.cancel()
            try await first.value
            try await eventually { journal.lines.count == 3 }
            try await store.delete("leader")
            try await eventually { journal.lines.count == 5 }
            try await store.put("fail", "")
            await #expect(throws: TestFailure.self) { try await second.value }
            #expect(try await election.leader() == nil)
            let unnamed = LeaderElection("", store: store) { _ in }
            await #expect(throws: StoreError.self) { try await unnamed.run() }
        }
        #expect(journal.lines == ["a b leads", "a b ends", "c leads", "c ends", "c leads", "c ends"])
    }

    @Test func `every operation of a batch has its own outcome while partitions are down`() async throws {
        let single = try ReplicationPolicy(replicas: 1, write: 1, read: 1)
        try await withTestCluster(policy: single, settings: ["cluster.partitions": 8]) { cluster in
            let keys = (0..<600).map { "k/\($0)" }
            #expect(try await cluster.store.batch(keys.map { .put($0, "old") }).allSatisfy { $0.error == nil })
            // With one replica, the controller's state is on the first node.
            try await cluster.stop(2)
            let stores = try [cluster.nodes[0].store, cluster.store].map { try $0.withTimeout(.seconds(8)) }
            let halves = [Array(keys.prefix(300)), Array(keys.suffix(300))]
            @Sendable func failingBatch(_ index: Int) async throws -> [BatchResult] {
                await #expect(throws: StoreError.self) { for try await _ in stores[index].keys("k/") {} }
                let error = await #expect(throws: StoreError.self) {
                    try await stores[index].batch(halves[index].map { .put($0, "new") })
                }
                #expect(error?.kind == .outcomeUnknown)
                return try #require(error).results
            }
            async let local = failingBatch(0)
            async let remote = failingBatch(1)
            let results = try await [local, remote]
            try await cluster.start(2)
            for (keys, results) in zip(halves, results) {
                #expect(Set(results.map { $0.error?.kind }) == [nil, .notApplied])
                #expect(results.count { $0.error == nil } > 150)
                let stored = try await cluster.store.withTimeout(.seconds(60)).batch(keys.map(BatchOperation.get))
                #expect(stored.map { $0.entry?.value } == results.map { Array(($0.error == nil ? "new" : "old").utf8) })
            }
        }
    }
}
