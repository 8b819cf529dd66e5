import KVProtocols
import Testing

@testable import KVRedisCommands
@testable import KVRedisExecutor

/// Limits as they apply to a whole request.
@Suite struct RequestLimitTests {
    private let partition = FakePartition()

    @Test(arguments: [1_024, 1_025]) func manyWatchedKeysGoToTheWorker(count: Int) {
        let keys: [Bytes] = (0..<count).map { Array("key\($0)".utf8) }
        let watches = keys.map { Request.Watch(database: 0, key: $0, version: nil) }
        #expect(Request(.watch(keys)).isLongRunning == (count > 1_024))
        #expect(Request(.transaction([], watches: watches)).isLongRunning == (count > 1_024))
    }

    /// Runs the commands as one MULTI, in a group commit that is not stored.
    private func transact(
        _ commands: [String], onWorker: Bool = true, _ adjust: (inout CommandLimits) -> Void = { _ in }
    ) throws -> (reply: String, writes: Int) {
        var limits = CommandLimits()
        adjust(&limits)
        let source = LeaderSource(partition, scanPolicy: .allowed(wallTime: 0))
        if onWorker { source.continueOnWorker(with: partition) }
        let records = RecordSet(source: source, now: partition.wallMilliseconds, limits: limits)
        var runner = RequestRunner(
            keyspace: Keyspace(records: records, layout: FakePartition.layout, seed: 1),
            environment: Environment(seed: 1, now: 0) { nil }, now: 0)
        let request = Request(.transaction(commands.map { .call(Request.Call(words: $0)) }, watches: []))
        let batch = Batch(
            mode: .writes, number: 1, sentAt: 0, maximumValueBytes: limits.valueBytes, requests: [request])
        guard case .reply(let reply) = try runner.run(request, from: 1, in: batch).0 else { return ("", 0) }
        return (reply.text, records.writes.count)
    }

    @Test func heavyWorkOnInMemoryRecordsMovesToTheWorker() throws {
        let commands = ["SETRANGE k 999999 x"] + Array(repeating: "BITPOS k 1 0 0", count: 100)
        #expect(try transact(commands, onWorker: false).writes == 1)
        let repeated = ["SETRANGE k 999999 x"] + Array(repeating: "SETRANGE k 0 x", count: 200)
        #expect(throws: LeaderSource.Interruption.needsWorker) { try transact(repeated, onWorker: false) }
        #expect(try transact(repeated).writes == 1)
    }

    @Test func theCommandsOfATransactionShareOneBudget() throws {
        let (push, read) = ("RPUSH list" + String(repeating: " element", count: 50), "LRANGE list 0 -1")
        let (few, many) = ([push, read], [push] + Array(repeating: read, count: 100))
        #expect(try transact(few) { ($0.workUnits, $0.memoryBytes) = (200_000, 30_000) }.writes == 1)
        let slow = try transact(many) { $0.workUnits = 200_000 }
        #expect(slow == ("-\(CommandAbort.tooMuchWork.error.message)\r\n", 0))
        let large = try transact(many) { $0.memoryBytes = 30_000 }
        #expect(large == ("-\(CommandAbort.tooMuchMemory(limit: 30_000).error.message)\r\n", 0))
    }

    @Test func aCommandsMemoryIsReleasedForTheNext() throws {
        let commands =
            ["RPUSH list" + String(repeating: " 1", count: 50)] + Array(repeating: "SORT list LIMIT 0 1", count: 50)
        #expect(try transact(commands) { $0.memoryBytes = 30_000 }.writes == 1)
    }

    @Test(arguments: [
        "SET k LONG", "HSET h f LONG", "RPUSH l LONG", "SADD s LONG", "ZADD z 1 LONG", "XADD x * f LONG",
        "APPEND k LONG", "SETRANGE k 5000 x", "SETBIT k 50000 1", "PUBLISH c LONG", "GET KEY", "LCS text text",
        "SRANDMEMBER set -100000000", "PUBLISH LONG message",
    ])
    func aCommandOverALimitUndoesItsTransaction(command: String) throws {
        let words = command.split(separator: " ").map {
            $0 == "LONG"
                ? String(repeating: "v", count: 5_001)
                : $0 == "KEY" ? String(repeating: "k", count: 65_537) : String($0)
        }
        let commands = ["SETRANGE text 4999 x", "SADD set a", words.joined(separator: " "), "SET last 1"]
        let (reply, writes) = try transact(commands) { $0.valueBytes = 5_000 }
        #expect(reply.hasPrefix("-ERR ") && writes == 0, "\(reply)")
    }

    @Test(arguments: ["INCR first", "SETRANGE k 536870912 x"])
    func anErrorThatRedisAlsoReturnsDoesNotUndoTheTransaction(command: String) throws {
        let (reply, writes) = try transact(["SET first x", command, "SET last 1"])
        #expect(reply.hasPrefix("*3\r\n+OK\r\n-ERR ") && writes == 2)
    }
}
