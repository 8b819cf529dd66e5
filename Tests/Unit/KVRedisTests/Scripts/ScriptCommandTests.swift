#if Redis
import KVProtocols
import KVRedisCommands
import KVRedisLua
import Testing

@Suite struct ScriptCommandTests {
    let redis = MemoryDatabase.withLua()
    let noScript = Reply.failure("NOSCRIPT No matching script. Please use EVAL.")
    let day: UInt64 = 86_400_000

    @Test(arguments: [
        (0, "da39a3ee5e6b4b0d3255bfef95601890afd80709"), (55, "c1c8bbdc22796e28c0e15163d20899b65621d65a"),
        (56, "c2db330f6083854c99d4b5bfb6e8f29f201be699"), (64, "0098ba824b5c16427bd7a1122a5a442a25ec644d"),
        (1_000, "291e9a6c66994949b57ba5e650361e98fc36b1ba"),
    ])
    func digestsMatchSHA1(length: Int, digest: String) {
        #expect(scriptDigest(String(repeating: "a", count: length)) == digest)
        #expect(redis.lua("return redis.sha1hex(('a'):rep(\(length)))") == .text(digest))
    }

    @Test func keysAndArgumentsAreBinary() {
        let arguments = ["eval", "return {KEYS, ARGV}", "1"].map { Bytes($0.utf8) } + [[0, 255], [], [13, 10]]
        #expect(redis.run(arguments) == .array([.array([.bulk([0, 255])]), .array([.bulk([]), .bulk([13, 10])])]))
        #expect(redis("eval", "", 1) == .failure("ERR Number of keys can't be greater than number of args"))
        #expect(redis("eval", "", -1) == .failure("ERR Number of keys can't be negative"))
    }

    @Test func aLoadedScriptIsPermanentAndRunsOnAnotherScriptEngine() {
        let digest = scriptDigest("return 7")
        redis.lua("return 7")
        #expect(redis("script", "load", "return 7") == .text(digest))
        redis.lua("return 7")
        #expect(redis.writes == 0)
        redis.scriptEngine = LuaEngine()
        redis.now += 2 * day
        #expect(redis("evalsha", digest.uppercased(), 0) == .integer(7))
        #expect(redis("script", "exists", digest, "short") == .array([.integer(1), .integer(0)]))
        #expect(redis("script", "flush", "async") == .ok)
        #expect(redis("evalsha", digest, 0) == noScript)
    }

    @Test func evalStoresAScriptForADayAndAnHour() {
        redis.lua("return 7")
        redis.now += day + day / 24 - 1
        #expect(redis("evalsha_ro", scriptDigest("return 7"), 0) == .integer(7))
        redis.now += 1
        #expect(redis("evalsha", scriptDigest("return 7"), 0) == noScript)
    }

    @Test func aScriptAboveTheValueLimitRunsButIsNotStored() {
        redis.limits.valueBytes = 7
        #expect(redis.lua("return 7") == .integer(7))
        #expect(redis("script", "load", "return 7") != .text(scriptDigest("return 7")))
        #expect(redis.records.isEmpty)
    }

    @Test func evalStoresNothingOnAFullDisk() throws {
        let arguments = ["eval", "return 7", "0"].map { Bytes($0.utf8) }
        let reply = try redis.commit {
            $0.keyspace.isFullDiskMode = true
            return try $0.call(CommandTable.resolve(arguments), arguments)
        }
        #expect(reply == .integer(7) && redis.records.isEmpty)
    }

    @Test func aCorruptScriptIsMissingUntilItIsLoadedAgain() throws {
        redis("script", "load", "return 7")
        try redis.commit {
            let key = try $0.keyspace.scriptKey(Bytes(scriptDigest("return 7").utf8))
            try $0.keyspace.records.put(key, RecordSet.Value(Bytes("return 8".utf8)))
        }
        redis.scriptEngine = LuaEngine()
        #expect(redis("evalsha", scriptDigest("return 7"), 0) == noScript)
        redis("script", "load", "return 7")
        redis.scriptEngine = LuaEngine()
        #expect(redis("evalsha", scriptDigest("return 7"), 0) == .integer(7))
    }

    @Test func aSyntaxErrorStoresNothing() {
        #expect(redis.luaError("return +").hasPrefix("ERR Error compiling script (new function): user_script:1:"))
        #expect(redis.records.isEmpty)
    }

    @Test func writesBeforeAnErrorRemain() {
        let script = "redis.call('rpush', 'list', 'a')\nredis.call('hget', 'list', 'f')"
        let place = " script: \(scriptDigest(script)), on @user_script:2."
        #expect(redis.luaError(script) == CommandError.wrongType.message + place)
        #expect(redis("llen", "list") == .integer(1))
    }

    @Test(arguments: [
        ("redis.call('nothing')", "ERR Unknown Redis command called from script"),
        ("redis.call('llen')", "ERR Wrong number of args calling Redis command from script"),
        ("redis.call('eval', '', 0)", "ERR This Redis command is not allowed from script"),
        ("redis.call('echo', {})", "ERR Lua redis lib command arguments must be strings or integers"),
        ("redis.call()", "ERR Please specify at least one argument"),
        ("error('text')", "ERR user_script:1: text script: "),
        ("error()", "ERR nil script: "),
        ("error({})", "ERR unknown error script: "),
        ("#!lua flags=no-writes\nredis.call('rpush', 'l', 1)", "ERR Write commands are not allowed from read-only"),
        ("#!lua flags=allow-oom\n\nerror('text')", "ERR user_script:3: text"),
        ("#!lua flags=fast\n", "ERR Unexpected flag in script shebang: fast"),
        ("#!lua name=x\n", "ERR Unknown lua shebang option: name=x"),
        ("#!python\n", "ERR Unexpected engine in script shebang: #!python"),
        ("#!lua", "ERR Invalid script shebang"),
    ])
    func errorMessagesMatchRedis(script: String, text: String) {
        #expect(redis.luaError(script).hasPrefix(text))
    }

    @Test func readOnlyCommandsRejectWrites() {
        #expect(
            redis("eval_ro", "return redis.pcall('rpush', 'l', 1)", 0)
                == .failure("ERR Write commands are not allowed from read-only scripts."))
        #expect(
            redis("eval_ro", "#!lua\nreturn 1", 0)
                == .failure("ERR Can not execute a script with write flag using *_ro command."))
    }

    @Test func aReadOnlyTokenChangesNothing() throws {
        let run: ([String]) throws -> Reply = { words in
            let arguments = words.map { Bytes($0.utf8) }
            return try redis.commit {
                $0.hasWritePermission = false
                return try $0.call(CommandTable.resolve(arguments), arguments)
            }
        }
        #expect(
            try run(["eval", "return redis.pcall('rpush', 'l', 1)", "0"]) == CommandError.noPermission("rpush").reply)
        #expect(try run(["eval", "return redis.acl_check_cmd('rpush', 'l', 1)", "0"]) == .null)
        #expect(try run(["eval", "return redis.acl_check_cmd('llen', 'l')", "0"]) == .integer(1))
        #expect(try run(["script", "load", ""]) == CommandError.noPermission("script|load").reply)
        #expect(try run(["script", "flush"]) == CommandError.noPermission("script|flush").reply)
        #expect(redis.records.isEmpty)
    }

    @Test func aScriptNeitherBlocksNorChangesItsContext() throws {
        let script = "redis.setresp(3) redis.call('select', 3) return redis.call('blpop', 'l', 0)"
        let arguments = ["eval_ro", "eval"].map { [$0, script, "0"].map { Bytes($0.utf8) } }
        try redis.commit { context in
            _ = try context.call(CommandTable.resolve(arguments[0]), arguments[0])
            #expect(try context.call(CommandTable.resolve(arguments[1]), arguments[1]) == .null)
            #expect(
                context.database == 0 && context.version == .resp2 && context.hasWritePermission
                    && context.isOutsideTransactionOrScript
            )
            #expect(context.pendingWait == nil)
        }
    }

    @Test func scriptsEvictedFromAFullCacheAreRecompiled() {
        let redis = MemoryDatabase.withLua { $0.cacheBytes = 200_000 }
        let scripts = (0..<8).map { "return #'\(String(repeating: "x", count: 20_000 + $0))'" }
        for script in scripts { redis("script", "load", script) }
        #expect(redis.scriptEngine?.cachedScript(Bytes(scriptDigest(scripts[0]).utf8)) == nil)
        #expect(redis.scriptEngine?.cachedScript(Bytes(scriptDigest(scripts[7]).utf8)) != nil)
        #expect(redis("evalsha", scriptDigest(scripts[0]), 0) == .integer(20_000))
    }
}
#endif
