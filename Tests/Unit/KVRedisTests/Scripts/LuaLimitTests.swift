#if Redis
import KVProtocols
import KVRedisCommands
import KVRedisLua
import Testing

/// A test of the time limit fails by not finishing: unless it is stopped, each script runs for minutes or forever.
@Suite struct LuaLimitTests {
    static let loop = "local function loop() while true do end end "
    static let shared = "local t = {} for i = 1, 15 do t = {t, t, t, t, t, t, t, t} end "

    @Test(arguments: [
        loop + "loop()", loop + "while true do pcall(loop) end", loop + "while true do xpcall(loop, loop) end",
        loop + "xpcall(error, loop)", loop + "while true do coroutine.resume(coroutine.create(loop)) end",
        loop + "table.sort({1, 2}, loop)", "while true do redis.pcall('ping') end", "load(math.random)",
        "('a'):rep(60):find(('a*'):rep(30) .. 'b')", "('a'):rep(60):match(('a?'):rep(60) .. 'b')",
        "('a'):rep(1e6):gmatch('.-b')()", "('('):rep(1e6):gsub('%b()', '')",
        "('a'):rep(1e6):find('[' .. ('b'):rep(1e6) .. ']')", "('a'):rep(1e6):gsub('', ('%0'):rep(1e5))",
        "table.insert({}, -2^31, 1)",
        "local s = ('a'):rep(4e6) local t = {} for i = 1, 1e5 do t[i] = s end table.sort(t)",
        "loadstring('local a while a do ' .. ('if a then break end '):rep(4e4) .. 'end') while true do end",
    ])
    func theTimeLimitCannotBeEscaped(script: String) {
        let redis = MemoryDatabase.withLua(milliseconds: 30)
        #expect(
            redis.luaError("redis.call('rpush', 'l', 1); " + script)
                == "BUSY the script ran for more than 30 ms and was stopped; nothing was changed")
        #expect(redis.records.isEmpty)
    }

    @Test(arguments: [
        "local t = {} while true do t[#t + 1] = {} end", "local s = 'a' while true do s = s .. s end",
        "pcall(string.rep, 'a', 2^31) return 1", "coroutine.resume(coroutine.create(function() ('a'):rep(1e9) end))",
        "local t = {} t[1] = t t[2] = t return t", shared + "return t", shared + "cjson.encode(t)",
        shared + "cjson.new().encode(t)", shared + "cmsgpack.pack(t)", "cjson.decode('[' .. ('[],'):rep(1e5) .. '1]')",
        "cjson.encode_sparse_array(false, 0) cjson.encode({[2e9] = 1})",
        "local s, t = ('a'):rep(1e5), {} for i = 1, 1e3 do t[i] = s end redis.pcall('echo', unpack(t))",
        "local s, t = ('a'):rep(1e5), {} for i = 1, 1e3 do t[i] = s end table.concat(t)",
        // Resuming grows the stack of a coroutine that has no error handler yet.
        "local a, t = {}, {} for i = 1, 1e3 do t[i] = coroutine.wrap(function(...) coroutine.yield() end) end "
            + "for i = 1, 1e3 do t[i](unpack(a, 1, 7000)) end",
    ])
    func theMemoryLimitCannotBeEscaped(script: String) {
        let redis = MemoryDatabase.withLua { $0.memoryBytes = 2_000_000 }
        #expect(
            redis.luaError("redis.call('rpush', 'l', 1); " + script)
                == "BUSY the script used more than 2000000 bytes of memory and was stopped; nothing was changed")
        #expect(redis.records.isEmpty)
        #expect(redis.lua("return 1") == .integer(1))
    }

    @Test func decodingStringsWithEqualHashesIsStopped() {
        let json = "[\"" + Self.stringsWithEqualHashes(pairs: 17).joined(separator: "\",\"") + "\"]"
        let reply = MemoryDatabase.withLua(milliseconds: 300)("eval", "cjson.decode(ARGV[1])", 0, json)
        #expect(reply == .failure("BUSY the script ran for more than 300 ms and was stopped; nothing was changed"))
    }

    /// Strings are hashed from their end. Each round prepends one of two pairs of bytes that lead to the same hash.
    static func stringsWithEqualHashes(pairs: Int) -> [String] {
        func step(_ hash: UInt32, _ byte: UInt8) -> UInt32 { hash ^ (hash &* 32 &+ hash / 4 &+ UInt32(byte)) }
        let characters = (UInt8(ascii: "#")...UInt8(ascii: "~")).filter { $0 != UInt8(ascii: "\\") }
        var (hash, strings) = (UInt32(2 * pairs), [""])
        for _ in 0..<pairs {
            var seen: [UInt32: String] = [:]
            search: for last in characters {
                for first in characters {
                    let next = step(step(hash, last), first)
                    let pair = [first, last].text
                    guard let other = seen.updateValue(pair, forKey: next) else { continue }
                    (hash, strings) = (next, strings.flatMap { [pair + $0, other + $0] })
                    break search
                }
            }
        }
        return strings
    }

    /// Lua's own hash skips the counters. It would compare these strings for minutes.
    @Test(arguments: [190, 1_100]) func stringsThatDifferInAFewBytesDoNotCollide(padding: Int) {
        let redis = MemoryDatabase.withLua { $0.memoryBytes = 512 << 20 }
        let script = """
            local padding, seen, count = ('a'):rep(\(padding)), {}, 0
            for i = 100000, 299999 do seen[padding .. i .. 'a'] = true end
            for _ in pairs(seen) do count = count + 1 end
            return count
            """
        #expect(redis.lua(script) == .integer(200_000))
    }

    @Test func equalLongStringsStayEqualDuringGarbageCollection() {
        let script = """
            local kept = {}
            for i = 1, 50000 do
                local text = ('a'):rep(25 + i % 1013) .. i % 7
                if i % 3 == 0 then kept[i % 500] = {text, i} end
                if text ~= ('a'):rep(24 + i % 1013) .. 'a' .. i % 7 then return i end
                collectgarbage('step')
            end
            for _, each in pairs(kept) do
                if each[1] ~= ('a'):rep(25 + each[2] % 1013) .. each[2] % 7 then return each[2] end
            end
            return 0
            """
        #expect(MemoryDatabase.withLua().lua(script) == .integer(0))
    }

    @Test func garbageDoesNotCountTowardsTheMemoryLimit() {
        let redis = MemoryDatabase.withLua { $0.memoryBytes = 2_000_000 }
        let script = "local t = {} for i = 1, 1e4 do t[i % 1500] = ('a'):rep(1000) .. i end return #t"
        #expect(redis.lua(script) == .integer(1_499))
    }

    @Test func theScriptsOfATransactionShareTheTimeLimit() throws {
        let redis = MemoryDatabase.withLua(milliseconds: 30)
        let arguments = ["eval", "return 1", "0"].map { Bytes($0.utf8) }
        #expect(throws: CommandAbort.self) {
            try redis.commit { context in
                for _ in 0..<1_000_000 { _ = try context.call(CommandTable.resolve(arguments), arguments) }
            }
        }
    }

    @Test(arguments: [(true, 40, 20), (true, 10, 10), (false, 40, 40)])
    func aReadOnlyTokenHasTheLowerOfTwoTimeLimits(isReadOnly: Bool, configured: UInt64, granted: Int) {
        let redis = MemoryDatabase.withLua(milliseconds: configured) { $0.readOnlyTimeoutMilliseconds = 20 }
        redis.cursors.isServingReadOnlyToken = isReadOnly
        #expect(redis.luaError("while true do end").hasPrefix("BUSY the script ran for more than \(granted) ms"))
    }

    @Test func aScriptCannotCatchADatabaseLimitError() {
        let redis = MemoryDatabase.withLua()
        redis.limits.maximumWrittenRecords = 10
        let reply = redis.lua("for i = 1, 20 do pcall(redis.pcall, 'rpush', i, 1) end")
        #expect(reply == CommandAbort.overLimit("writes more than 10 records").error.reply)
        #expect(redis.records.isEmpty)
    }

    @Test func aScriptCannotCatchARecordSourceError() {
        final class Source: RecordSource {
            struct Failure: Error {}

            func read(_ keys: [Key]) throws -> [Record?] {
                if keys.contains(where: { $0.bytes.last == UInt8(ascii: "?") }) { throw Failure() }
                return keys.map { _ in nil }
            }

            func scan(prefix: Bytes, after: Key?, limit: Int) -> (keys: [Key], resumeAfter: Key?) { ([], nil) }
        }
        let redis = MemoryDatabase.withLua()
        let records = RecordSet(source: Source(), now: 1, limits: redis.limits)
        let keyspace = Keyspace(records: records, layout: redis.layout, seed: 1)
        let context = CommandContext(keyspace: keyspace, environment: redis, database: 0, version: .resp2)
        let arguments = ["eval", "pcall(redis.pcall, 'llen', '?')", "0"].map { Bytes($0.utf8) }
        #expect(throws: Source.Failure.self) { try context.call(CommandTable.resolve(arguments), arguments) }
    }
}
#endif
