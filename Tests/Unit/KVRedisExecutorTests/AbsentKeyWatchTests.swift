import KVOperations
import KVProtocols
import KVRedisCommands
import Testing

@testable import KVRedisExecutor

@Suite struct AbsentKeyWatchTests {
    private let partition = FakePartition()

    private func respond(_ body: Request.Body, at listener: FakeListener) throws -> Response {
        var response: Response?
        _ = listener.client.submit([Request(body)]) { if case .responses(let all) = $0 { response = all[0] } }
        partition.run(for: 1_000) { response != nil }
        return try #require(response)
    }

    private func watch(at listener: FakeListener) throws -> Request.Watch {
        guard case .versions(let versions) = try respond(.watch([Array("k".utf8)]), at: listener) else {
            throw CommandError("WATCH failed")
        }
        return Request.Watch(database: 0, key: Array("k".utf8), version: versions[0])
    }

    private func commits(_ watch: Request.Watch, _ command: String, at listener: FakeListener) throws -> Bool {
        let response = try respond(.transaction([.call(Request.Call(words: command))], watches: [watch]), at: listener)
        #expect([.reply(Array("*-1\r\n".utf8)), .reply(Array("*1\r\n+OK\r\n".utf8))].contains(response))
        return response != .reply(Array("*-1\r\n".utf8))
    }

    /// Each leaves `k` absent.
    private static let creating = [
        ["SET k 1", "DEL k"], ["SET k 1 PX 20"], ["RPUSH k 1", "LPOP k"], ["SET k 1", "FLUSHDB"],
        ["SET a 1", "RENAME a k", "RENAME k b"], ["INCR k", "MOVE k 1", "FLUSHALL"],
    ]
    private static let harmless = [
        ["SET a 1", "DEL a"], ["DEL k"], ["SET k 1 XX"], ["FLUSHDB"], ["SINTERSTORE k none"], ["LPUSHX k 1"], ["GET k"],
    ]

    @Test(arguments: 0..<60 as Range<UInt64>)
    func `EXEC aborts exactly if the key has existed since the WATCH`(seed: UInt64) throws {
        var random = SplitMix64(seed: seed)
        let (watcher, writer) = (partition.addListener(), partition.addListener())
        var watches: [(watch: Request.Watch, isChanged: Bool)] = []
        for _ in 0..<6 {
            watches.append((try watch(at: watcher), false))
            let creates = random.below(4) as Int == 0
            let choices = creates ? Self.creating : Self.harmless
            let commands = choices[random.below(choices.count)]
            partition.losesNextOutcome = creates && random.below(2) as Int == 0
            for pipeline in random.below(2) as Int == 0 ? [commands] : commands.map({ [$0] }) {
                let result = writer.start(pipeline)
                partition.run(for: 1_000) { result.text != nil }
                try #require(result.text != nil)
            }
            partition.run()
            if creates { watches = watches.map { ($0.watch, true) } }
        }
        for (watch, isChanged) in watches { #expect(try commits(watch, "SET other 1", at: watcher) == !isChanged) }
    }

    @Test func `a transaction that creates its watched key commits when it runs again, and only once`() throws {
        let listener = partition.addListener()
        let watch = try watch(at: listener)
        var conflicts = 1
        partition.intercept = { transaction in
            guard conflicts > 0, !transaction.then.isEmpty else { return nil }
            conflicts -= 1
            return .transacted(false, [])
        }
        #expect(try commits(watch, "SET k 1", at: listener))
        #expect(conflicts == 0 && listener.run("DEL k") == ":1")
        #expect(try !commits(watch, "SET k 1", at: listener))
    }

    @Test func `the next leader does not trust a watch of the previous one`() throws {
        let listener = partition.addListener()
        let earlier = try watch(at: listener)
        listener.run("SET k 1", "DEL k")
        partition.failOver()
        let later = try watch(at: listener)
        #expect(try !commits(earlier, "SET other 1", at: listener))
        #expect(try commits(later, "SET other 1", at: listener))
    }

    @Test func `the table forgets old keys and keeps those that are watched again`() {
        let table = AbsentKeyWatches(seed: .max)
        let (forgotten, kept) = (AbsentKeyWatches.Target([1], in: 0), AbsentKeyWatches.Target([1], in: 1))
        let versions = [table.watch(forgotten), table.watch(kept)]
        for number in 0..<3 * AbsentKeyWatches.generationBytes / 60_000 {
            _ = table.watch(AbsentKeyWatches.Target(Bytes(repeating: 0, count: 60_000 + number), in: 0))
            #expect(table.watch(kept) == versions[1])
        }
        #expect(table.version(of: forgotten) == nil)
        #expect(!versions.contains(table.watch(forgotten)))
    }
}
