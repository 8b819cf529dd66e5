import KVClient
import KVTestSupport
import Synchronization
import Testing

/// The client library on a cluster whose nodes are killed one at a time. No write is lost, duplicated or unreported.
@Suite(.needsFullRun) struct ClientTests {
    /// The writers' operations and their outcomes.
    private struct Log {
        var added = 0
        /// Increments that may have happened.
        var unknown = 0
        /// Words that were certainly appended, possibly appended, or certainly not appended.
        var words: [String] = []
        var perhaps: Set<String> = []
        var rejected: Set<String> = []
        /// The versions of acknowledged writes, each with the number of resets that the watch had reported before the
        /// write began.
        var written: [(version: String, resets: Int)] = []
        /// The changes that the watch has reported since its last reset.
        var told: Set<String> = []
        var resets = 0

        var untold: [String] {
            written.filter { $0.resets == resets && !told.contains($0.version) }.map(\.version)
        }
    }

    private final class Shared: Sendable {
        private let log = Mutex(Log())

        func withLock<Result: Sendable>(_ body: (inout Log) -> Result) -> Result { log.withLock { body(&$0) } }
    }

    @Test func `a client keeps working while nodes are killed one at a time`() async throws {
        try await Cluster.with(.withoutMoves) { cluster in
            let addresses = cluster.nodes.map { "127.0.0.1:\(cluster.node($0).port)" }
            let direct = try StoreClient(addresses)
            let clients = [direct, try StoreClient("127.0.0.1:\(cluster.addresses.controller)")]
            let log = Shared()
            try await withThrowingTaskGroup(of: Void.self) { group in
                group.addTask { try await Self.follow(direct, log) }
                try await eventually("it watches") { log.withLock { $0.resets > 0 } }
                try await Self.whileWriting(clients, log) {
                    for node in cluster.nodes {
                        try await Self.work(log)
                        await cluster.kill(node)
                        try await Self.work(log)
                        try cluster.start(node)
                        try await cluster.healthy()
                    }
                    // Writes from now on are reported after the last reset.
                    try await Self.work(log)
                }
                try await eventually("all changes are told") { log.withLock { $0.untold.isEmpty } }
                group.cancelAll()
            }
            try await Self.check(log, direct)
        }
    }

    private static func whileWriting(
        _ clients: [StoreClient], _ log: Shared, _ body: () async throws -> Void
    ) async throws {
        try await withThrowingTaskGroup(of: Void.self) { group in
            for number in 0..<4 {
                group.addTask { try await count(clients[number % 2], log) }
                group.addTask { try await append(clients[number % 2], "list", "\(number)", log) }
            }
            try await body()
            group.cancelAll()
            while try await group.next() != nil {}
        }
    }

    /// Waits until a number of further writes were acknowledged.
    private static func work(_ log: Shared) async throws {
        let wanted = log.withLock { $0.added + $0.words.count } + 60
        try await eventually("60 more writes are acknowledged") {
            log.withLock { $0.added + $0.words.count >= wanted }
        }
    }

    private static func follow(_ client: StoreClient, _ log: Shared) async throws {
        for try await event in client.watch() {
            log.withLock {
                switch event {
                case .reset:
                    $0.resets += 1
                    $0.told = []
                case .change(let change): $0.told.insert("\(change.version)")
                }
            }
        }
    }

    /// Increments and reads. A read must never return less than was acknowledged before it.
    private static func count(_ client: StoreClient, _ log: Shared) async throws {
        while !Task.isCancelled {
            do throws(StoreError) {
                try await client.increment("counter")
                log.withLock { $0.added += 1 }
                let least = log.withLock { $0.added }
                let entry = try await client.get("counter")
                #expect(number(entry) >= least)
            } catch {
                switch error.kind {
                case .outcomeUnknown: log.withLock { $0.unknown += 1 }
                case .notApplied, .unavailable: break
                default: throw error
                }
            }
        }
    }

    /// Appends words to one value, each on condition that no other client has changed the value since it was read.
    private static func append(
        _ client: StoreClient, _ key: String, _ writer: String, _ log: Shared
    ) async throws {
        var turn = 0
        while !Task.isCancelled {
            turn += 1
            let word = "\(writer).\(turn)"
            do throws(StoreError) {
                let resets = log.withLock { $0.resets }
                let entry = try await client.get(key)
                let text = (entry?.value ?? []) + Array(" \(word)".utf8)
                let condition = entry.map { StoreClient.Condition.ifVersion($0.version) } ?? .ifAbsent
                let version = try await client.put(key, text, condition)
                log.withLock {
                    $0.words.append(word)
                    $0.written.append(("\(version)", resets))
                }
            } catch {
                switch error.kind {
                case .outcomeUnknown: log.withLock { _ = $0.perhaps.insert(word) }
                case .conflict, .notApplied: log.withLock { _ = $0.rejected.insert(word) }
                case .unavailable: break
                default: throw error
                }
            }
        }
    }

    private static func number(_ entry: Entry?) -> Int {
        entry.flatMap { Int(String(decoding: $0.value, as: UTF8.self)) } ?? 0
    }

    private static func check(_ log: Shared, _ client: StoreClient) async throws {
        let log = log.withLock { $0 }
        let counter = number(try await client.get("counter"))
        #expect(log.added...(log.added + log.unknown) ~= counter, "\(counter) after \(log.added) increments")
        let text = try await client.get("list").map { String(decoding: $0.value, as: UTF8.self) } ?? ""
        let found = text.split(separator: " ").map(String.init)
        #expect(Set(found).count == found.count, "a word was appended twice")
        #expect(log.words.allSatisfy(Set(found).contains), "acknowledged words are lost")
        #expect(log.rejected.isDisjoint(with: found), "words were appended that were said not to be")
        #expect(Set(found).subtracting(log.words).isSubset(of: log.perhaps))
        #expect(try await client.entries().reduce(into: 0) { count, _ in count += 1 } == 2)
    }
}
