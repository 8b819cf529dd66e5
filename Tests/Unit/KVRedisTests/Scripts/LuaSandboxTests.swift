#if Redis
import KVRedisCommands
import Testing

@Suite struct LuaSandboxTests {
    let redis = MemoryDatabase.withLua()

    @Test(arguments: [
        "io", "os", "debug", "package", "require", "module", "dofile", "loadfile", "print", "newproxy", "setfenv",
    ])
    func unsafeGlobalsDoNotExist(name: String) {
        #expect(redis.luaError("return \(name)").contains("nonexistent global variable '\(name)'"))
    }

    @Test(arguments: [
        "x = 1", "redis = 1", "KEYS = {}", "_G.x = 1", "redis.call = 1",
        "string.len = 1", "coroutine.x = 1", "cjson.encode = 1", "rawset(_G, 'x', 1)", "rawset(math, 'pi', 3)",
        "setmetatable(_G, nil)", "getmetatable(_G).__index = {}", "table.insert(bit, 1)", "table.insert(_G, 1, 1)",
        "getmetatable('').__index = {}", "getmetatable('').__index.len = 1", "rawget(_G, 'table').x = 1",
        "select(2, pairs(struct)).x = 1", "loadstring('x = 1')()", "coroutine.wrap(function() x = 1 end)()",
        "for _, value in pairs(_G) do if value == string then value.x = 1 end end",
    ])
    func sharedTablesAreReadOnly(script: String) {
        #expect(redis.luaError(script).contains("Attempt to modify a readonly table"))
    }

    @Test func bytecodeIsRejected() {
        let code = "local code = string.dump(function() end) "
        let rejection = Reply.text("loading bytecode is not allowed")
        #expect(redis.lua(code + "return select(2, loadstring(code))") == rejection)
        #expect(
            redis.lua(code + "return select(2, load(function() local c = code code = nil return c end))") == rejection)
        #expect(redis.luaError("\u{1B}Lua").hasSuffix("loading bytecode is not allowed"))
    }

    @Test(arguments: [
        "local seen = KEYS.x KEYS.x = 1 return seen",
        "local seen = cjson.encode(0.25) cjson.encode_number_precision(1) error(seen)",
        "local seen = collectgarbage('setpause', 1000) return seen",
        "local seen = redis.call('hget', 'h', 'f') redis.setresp(3) return type(seen)",
    ])
    func noStatePersistsBetweenScripts(script: String) {
        let first = redis.lua(script)
        #expect(redis.lua(script) == first)
    }

    @Test func randomNumbersFollowTheSeed() {
        let draw = "return math.random(1e9)"
        let first = redis.lua(draw)
        #expect(redis.lua(draw) != first)
        #expect(MemoryDatabase.withLua().lua(draw) == first)
        #expect(redis.lua("math.randomseed(1) " + draw) == redis.lua("math.randomseed(1) " + draw))
    }

    @Test(arguments: [
        ("local function f() return 1 + f() end f()", "stack overflow"),
        ("local function f() return (('a'):gsub('a', f)) end f()", "stack overflow"),
        ("local function f() coroutine.wrap(f)() end f()", "stack overflow"),
        ("assert(loadstring(('('):rep(1e5)))", "too many syntax levels"),
        ("('a'):rep(3e5):find(('a?'):rep(3e5))", "pattern too complex"),
        ("cjson.decode_max_depth(1e9) cjson.decode(('['):rep(1e5))", "too many nested"),
        ("cjson.encode_max_depth(1e9) local t = {} t[1] = t cjson.encode(t)", "excessive nesting"),
        ("cmsgpack.unpack(('\\145'):rep(1e5))", "nested tables"),
        ("unpack({}, -2^31, 2^31 - 1)", "too many results"),
    ])
    func deepRecursionIsAnError(script: String, text: String) {
        #expect(redis.luaError(script).contains(text))
    }
}
#endif
