#if Redis
import KVRedisCommands
import Testing

@Suite struct LuaConversionTests {
    let redis = MemoryDatabase.withLua()

    @Test(arguments: [
        ("return -3.9", ":-3"), ("return 0/0", ":-9223372036854775808"), ("return", "_"),
        ("return {true, false, type}", "*3 :1 _ _"), ("return {1, nil, 3}", "*1 :1"),
        ("redis.setresp(3) return {true, false}", "*2 #t #f"),
        ("return redis.status_reply('a\\r\\nb')", "+a  b"), ("return {err = 'X y', ok = 'z'}", "-X y"),
        ("return redis.error_reply('word')", "-ERR word"), ("return redis.error_reply('-MY text\\n')", "-MY text"),
        ("return {double = 1.5}", ",1.5"), ("return {big_number = '1\\n2'}", "(1 2"),
        ("return {map = {a = {1}}}", "%1 $1 a *1 :1"), ("return {set = {a = false}}", "~1 $1 a"),
        ("return {verbatim_string = {format = 'md', string = 'x'}}", "=5 md :x"),
        ("return {1, verbatim_string = {string = 'x'}}", "*1 :1"),
        ("return setmetatable({}, {__index = error})", "*0"),
        ("return select(2, pcall(redis.call, 'select', 16))", "$28 ERR DB index is out of range"),
    ])
    func resultsBecomeReplies(script: String, wire: String) {
        let encoded = redis.lua(script).encoded(as: .resp3).dropLast(2).filter { $0 != 0x0D }
        #expect(encoded.map { $0 == 0x0A ? 0x20 : $0 }.text == wire)
    }

    @Test(arguments: [
        (2, "'hgetall', 'hash'", #"["f","v"]"#), (3, "'hgetall', 'hash'", #"{"map":{"f":"v"}}"#),
        (2, "'hget', 'hash', 'x'", "false"), (3, "'hget', 'hash', 'x'", "null"), (2, "'ping'", #"{"ok":"PONG"}"#),
        (2, "'hlen', 'hash'", "1"), (2, "'select', 16", #"{"err":"ERR DB index is out of range"}"#),
        (2, "'hrandfield', 'hash', 1, 'withvalues'", #"["f","v"]"#),
        (3, "'hrandfield', 'hash', 1, 'withvalues'", #"[["f","v"]]"#),
        (2, "'echo', 2^53 - 1", #""9007199254740991""#), (2, "'echo', 2e8", #""200000000""#),
        (2, "'echo', 0.1", #""0.1""#),
    ])
    func repliesBecomeValues(version: Int, command: String, json: String) {
        redis("hset", "hash", "f", "v")
        #expect(redis.lua("redis.setresp(\(version)) return cjson.encode(redis.pcall(\(command)))") == .text(json))
    }

    @Test func aCyclicResultEndsInAnError() {
        var (reply, depth) = (redis.lua("local t = {} t[1] = t return t"), 0)
        while case .array(let items) = reply { (reply, depth) = (items[0], depth + 1) }
        #expect(depth == 128)
        #expect(reply == .failure("ERR reached lua stack limit"))
    }
}
#endif
