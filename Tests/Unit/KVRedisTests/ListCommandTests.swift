import KVRedisCommands
import Testing

struct ListCommandTests {
    private let database = MemoryDatabase()

    init() {
        database.limits.pageBytes = 8
        run("RPUSH l a b c a b c a")
        run("HSET hash f v")
    }

    /// The reply in RESP2, with spaces for line breaks and without the lengths of strings.
    @discardableResult
    private func run(_ line: String) -> String {
        database.run(line.split(separator: " ").map { Array($0.utf8) }).encoded(as: .resp2).text
            .split(separator: "\r\n").filter { $0.first != "$" || $0 == "$-1" }.joined(separator: " ")
    }

    @Test(arguments: [
        ("LPUSH l x y", ":9", "yxabcabca"), ("RPUSHX l x y", ":9", "abcabcaxy"), ("LPOP l", "a", "bcabca"),
        ("RPOP l 3", "*3 a c b", "abca"), ("LPOP l 9223372036854775807", "*7 a b c a b c a", ""),
        ("LSET l -2 x", "+OK", "abcabxa"), ("LTRIM l 1 -3", "+OK", "bcab"), ("LTRIM l 5 2", "+OK", ""),
        ("LINSERT l BEFORE c x", ":8", "abxcabca"), ("LINSERT l after c x", ":8", "abcxabca"),
        ("LREM l 0 a", ":3", "bcbc"), ("LREM l 2 a", ":2", "bcbca"), ("LREM l -2 a", ":2", "abcbc"),
        ("LREM l -9223372036854775808 b", ":2", "acaca"), ("RPOPLPUSH l l", "a", "aabcabc"),
        ("LMOVE l l LEFT RIGHT", "a", "bcabcaa"), ("BLMOVE l l RIGHT RIGHT 0", "a", "abcabca"),
        ("LMPOP 2 none l RIGHT COUNT 2", "*2 l *2 a c", "abcab"), ("BLMPOP 0 1 l LEFT", "*2 l *1 a", "bcabca"),
        ("BLPOP none l 0", "*2 l a", "bcabca"), ("BRPOP l hash 0.5", "*2 l a", "abcabc"),
    ])
    func writeCommandsReplyAndUpdateTheList(command: String, reply: String, contents: String) {
        #expect(run(command) == reply)
        #expect(run("LRANGE l 0 -1").split(separator: " ").dropFirst().joined() == contents)
        #expect(database.records.count > 1 || contents.isEmpty)
    }

    @Test(arguments: [
        ("LLEN l", ":7"), ("LLEN none", ":0"), ("LINDEX l -7", "a"), ("LINDEX l 7", "$-1"), ("LINDEX none x", "$-1"),
        ("LINDEX l -9223372036854775808", "$-1"), ("LRANGE l -2 9223372036854775807", "*2 c a"),
        ("LRANGE l -9223372036854775808 0", "*1 a"), ("LRANGE l 0 -8", "*0"), ("LPUSHX none a", ":0"),
        ("LPOP l 0", "*0"), ("LPOP none", "$-1"), ("LPOP none 1", "*-1"), ("LMPOP 1 none LEFT", "*-1"),
        ("LMOVE none hash LEFT LEFT", "$-1"), ("LINSERT l BEFORE x y", ":-1"), ("LINSERT none BEFORE x y", ":0"),
        ("LREM l 0 x", ":0"), ("LPOS l c", ":2"), ("LPOS l c RANK -1", ":5"), ("LPOS l a RANK 2 COUNT 0", "*2 :3 :6"),
        ("LPOS l a RANK -1 COUNT 0 MAXLEN 4", "*2 :6 :3"), ("LPOS l c MAXLEN 2", "$-1"), ("LPOS none a COUNT 1", "*0"),
        ("LPOS l a RANK 9223372036854775807 COUNT 9223372036854775807", "*0"),
        ("LPOS l a COUNT -1", "-ERR COUNT can't be negative"), ("LPOS l a RANK", "-ERR syntax error"),
        ("LSET l 7 x", "-ERR index out of range"), ("LSET none 0 x", "-ERR no such key"),
        ("LPOP l -1", "-ERR value is out of range, must be positive"),
        ("RPOP l 1 1", "-ERR wrong number of arguments for 'rpop' command"),
        ("LMPOP 0 l LEFT", "-ERR numkeys should be greater than 0"), ("LMPOP 2 l LEFT", "-ERR syntax error"),
        ("LMPOP 1 l LEFT COUNT 0", "-ERR count should be greater than 0"), ("BLPOP l -1", "-ERR timeout is negative"),
        ("RPOPLPUSH l hash", "-" + CommandError.wrongType.message),
    ])
    func readsNoOpsAndErrorsWriteNothing(command: String, reply: String) {
        #expect(run(command) == reply)
        #expect(database.writes == 0)
    }

    @Test func moveCreatesTheTargetAndDeletesTheSource() {
        for _ in 0..<7 { run("LMOVE l m LEFT RIGHT") }
        #expect(run("LRANGE m 0 -1") == "*7 a b c a b c a")
        #expect(run("HSET l f v") == ":1")
    }

    @Test func removesAdjacentMatches() {
        run("RPUSH l a a b a a")
        #expect(run("LREM l -4 a") == ":4")
        #expect(run("LRANGE l 0 -1") == "*8 a b c a b c a b")
    }

    @Test func rejectsAnOversizedElementWithoutPushingTheOthers() {
        database.limits.valueBytes = 3
        for command in ["RPUSH l x long", "LSET l 0 long", "LINSERT l AFTER a long"] {
            #expect(run(command).hasPrefix("-ERR string exceeds maximum allowed size"))
            #expect(database.writes == 0)
        }
    }

    @Test(arguments: [
        ("BLPOP x y 1.5", "xy", Reply.nullArray), ("BLMPOP 1.5 2 x y LEFT", "xy", .nullArray),
        ("BLMOVE x y LEFT LEFT 1.5", "x", .null), ("BRPOPLPUSH x y 1.5", "x", .null),
    ])
    func blocksOnlyOutsideATransaction(line: String, keys: String, replyInTransaction: Reply) throws {
        let arguments = line.split(separator: " ").map { Array($0.utf8) }
        let command = try CommandTable.resolve(arguments)
        try database.commit { context throws in
            context.isOutsideTransactionOrScript = false
            #expect(try context.call(command, arguments) == replyInTransaction)
            #expect(context.pendingWait == nil)
            context.isOutsideTransactionOrScript = true
            #expect(try context.call(command, arguments) == .nullArray)
            #expect(context.pendingWait?.keys == keys.utf8.map { [$0] })
            #expect(context.pendingWait?.timeout == 1_500)
        }
    }
}
