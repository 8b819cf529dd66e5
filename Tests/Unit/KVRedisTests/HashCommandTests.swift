import KVRedisCommands
import Testing

struct HashCommandTests {
    private let database = MemoryDatabase()

    init() {
        database.limits.pageBytes = 8
        run("HSET h c text a 1 b 2.5")
    }

    /// The reply in RESP3, with spaces for line breaks and without the lengths of strings.
    @discardableResult
    private func run(_ line: String) -> String {
        database.run(line.split(separator: " ").map { Array($0.utf8) }).encoded(as: .resp3).text
            .split(separator: "\r\n").filter { $0.first != "$" }.joined(separator: " ")
    }

    @Test(arguments: [
        ("HSET h a 7 d 8 d 9", ":1", "%4 a 7 b 2.5 c text d 9"), ("HMSET h c 3", "+OK", "%3 a 1 b 2.5 c 3"),
        ("HSETNX h d 4", ":1", "%4 a 1 b 2.5 c text d 4"), ("HDEL h a a x c", ":2", "%1 b 2.5"),
        ("HDEL h a b c", ":3", "%0"), ("HINCRBY h a -3", ":-2", "%3 a -2 b 2.5 c text"),
        ("HINCRBY h d 3", ":3", "%4 a 1 b 2.5 c text d 3"), ("HINCRBYFLOAT h b 0.1", "2.6", "%3 a 1 b 2.6 c text"),
    ])
    func writeCommandsReplyAndUpdateTheHash(command: String, reply: String, contents: String) {
        #expect(run(command) == reply)
        #expect(run("HGETALL h") == contents)
        #expect(database.records.isEmpty == (contents == "%0"))
    }

    @Test(arguments: [
        ("HGET h b", "2.5"), ("HGET none b", "_"), ("HMGET h a x", "*2 1 _"), ("HMGET none a", "*1 _"),
        ("HEXISTS h a", ":1"), ("HEXISTS h x", ":0"), ("HSTRLEN h c", ":4"), ("HLEN h", ":3"), ("HKEYS h", "*3 a b c"),
        ("HVALS h", "*3 1 2.5 text"), ("HSETNX h a 2", ":0"), ("HDEL h x", ":0"), ("HRANDFIELD none", "_"),
        ("HRANDFIELD h 0", "*0"), ("HRANDFIELD none -5", "*0"), ("HSCAN none 0 bad", "*2 0 *0"),
        ("HSCAN h 0 COUNT 1 MATCH [ac]", "*2 0 *4 a 1 c text"), ("HSCAN none x", "-ERR invalid cursor"),
        ("HSET h a 1 b", "-ERR wrong number of arguments for 'hset' command"),
        ("HINCRBY h b 1", "-ERR hash value is not an integer"),
        ("HINCRBYFLOAT h c 1", "-ERR hash value is not a float"),
        ("HINCRBY h a 9223372036854775807", "-ERR increment or decrement would overflow"),
        ("HINCRBYFLOAT none a inf", "-ERR value is NaN or Infinity"), ("HRANDFIELD h 1 x", "-ERR syntax error"),
        ("HRANDFIELD h -9223372036854775807 WITHVALUES", "-ERR value is out of range"),
    ])
    func readsNoOpsAndErrorsWriteNothing(command: String, reply: String) {
        #expect(run(command) == reply)
        #expect(database.writes == 0)
    }

    @Test func hrandfieldReturnsRandomFields() {
        #expect(Set((0..<50).map { _ in run("HRANDFIELD h") }) == ["a", "b", "c"])
        #expect(Set((0..<50).map { _ in run("HRANDFIELD h 2") }).count == 6)
        #expect(run("HRANDFIELD h 9").split(separator: " ").sorted() == ["*3", "a", "b", "c"])
        #expect(Set(run("HRANDFIELD h -50").split(separator: " ")) == ["*50", "a", "b", "c"])
        run("HDEL h b c")
        #expect(run("HRANDFIELD h -2 WITHVALUES") == "*2 *2 a 1 *2 a 1")
    }

    @Test func rejectsOversizedRepliesOfRepeatedFields() {
        let error = "-ERR value is out of range: the reply would exceed \(CommandLimits.maximumReplyBytes) bytes"
        #expect(run("HRANDFIELD h -9223372036854775807") == error)
        database.run([Array("HSET".utf8), [0x67], [0x66], Bytes(repeating: 0, count: (1 << 20) - 64)])
        #expect(run("HRANDFIELD g -65 WITHVALUES") == error)
        #expect(run("HMGET g" + String(repeating: " f", count: 65)) == error)
    }

    @Test func scanReturnsEveryFieldThatIsNotRemoved() {
        database.limits.pageBytes = 128
        run("HSET g " + (100..<400).map { "\($0) v" }.joined(separator: " "))
        var (cursor, seen, calls) = ("0", [String](), 0)
        repeat {
            let words = run("HSCAN g \(cursor) COUNT 20").split(separator: " ").map(String.init)
            let fields = words.dropFirst(3).filter { $0 != "v" }
            (cursor, seen, calls) = (words[1], seen + fields, calls + 1)
            run("HDEL g " + fields.prefix(5).joined(separator: " "))
        } while cursor != "0" && calls < 100
        #expect(seen == (100..<400).map(String.init))
        #expect(calls == 15)
    }
}
