import KVRedisCommands
import Testing

@testable import KVRedisExecutor

@Suite struct SharedPoolTests {
    private static func pattern(_ text: String) -> Topic { Topic(Array(text.utf8), isPattern: true) }

    @Test func aReadOnlyTokenHasItsOwnPatternQuota() throws {
        let subscriptions = Subscriptions()
        let (quota, extra) = (subscriptions.quota(forReadOnlyToken: "a"), Self.pattern("extra*"))
        for number in 0..<1_024 { quota.add(Self.pattern("\(number)*")) }
        #expect(throws: CommandError.self) { try subscriptions.quota(forReadOnlyToken: "a").check([extra]) }
        try quota.check([Self.pattern("0*")])
        try subscriptions.quota(forReadOnlyToken: "b").check([extra])
        try subscriptions.quota(forReadOnlyToken: nil).check([extra])
        quota.remove(Self.pattern("0*"))
        try quota.check([extra])
    }

    @Test func theBlockedCommandsOfAReadOnlyTokenAreLimited() throws {
        let partition = FakePartition()
        let listener = partition.addListener()
        let keys = (0..<40).map { Bytes(repeating: 65 + $0, count: 60_000) }
        let words = ["XREAD", "BLOCK", "0", "STREAMS"].map { Bytes($0.utf8) } + keys + keys.map { _ in [48] }
        let request = Request(.call(try Request.Call(words)), isWritePermitted: false)
        var rejected: [String] = []
        func block(_ token: String) -> DatabaseClient.Handle {
            defer { partition.run() }
            return listener.client.submit([request], from: ClientIdentity(token: token)) { _ in rejected.append(token) }
        }
        let first = block("a")
        _ = (block("a"), block("b"))
        #expect(rejected == ["a"] && listener.client.blockedCount == 2)
        first.cancel()
        _ = block("a")
        #expect(rejected == ["a"] && listener.client.blockedCount == 2)
    }

    @Test func theCostOfMatchingIsLimited() throws {
        let patterns = (0..<17).map { Self.pattern("\($0)*" + String(repeating: "?", count: 250)) }
        let quota = SubscriptionQuota(.readOnly)
        try quota.check(Array(patterns.dropLast()))
        #expect(throws: CommandError.self) { try quota.check(patterns) }
    }

    @Test func otherScansDoNotEvictACursor() {
        let table = CursorTable(seed: 1, capacityBytes: 4_096)
        let (slow, long) = (table.cursor(for: [1]), Bytes(repeating: 0, count: 2_000))
        var fast = table.cursor(for: [2])
        for _ in 0..<500 {
            table.isServingReadOnlyToken = false
            // A command may run twice.
            #expect(table.position(of: fast) == [2] && table.position(of: fast) == [2])
            fast = table.cursor(for: [2])
            _ = table.cursor(for: long)
            table.isServingReadOnlyToken = true
            _ = table.cursor(for: [3])
        }
        #expect(table.position(of: slow) == [1])
    }
}
