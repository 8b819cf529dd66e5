import KVProtocols
import Testing

@testable import KVRedisCommands

@Suite struct KeyspaceEventTests {
    private let redis = MemoryDatabase()

    private func enable(_ classes: String) throws {
        let arguments = [Array("config|set".utf8), Array(classes.utf8)]
        let command = try #require(SettingCommands.resolve(arguments))
        #expect(try redis.commit { try $0.call(command, arguments) } == .ok)
    }

    private func messages(of line: String, hasSubscribers: Bool = true) throws -> [String] {
        try redis.commit { context in
            context.keyspace.hasSubscribers = hasSubscribers
            let arguments = line.utf8.split(separator: 32).map(Array.init)
            _ = try context.call(CommandTable.resolve(arguments), arguments)
            return context.keyspace.outbox.publications.flatMap(\.messages).map { "\($0.text) \($1.text)" }
        }
    }

    @Test func commandsReportTheirEventsInRedisOrder() throws {
        try enable("EAn")
        let cases: KeyValuePairs<String, String> = [
            "set a 1 ex 5": "new a,set a,expire a", "set a 2 nx": "", "incr a": "incrby a", "persist a": "persist a",
            "persist a": "", "set b 1 pxat 1": "new b,set b,expire b,expired b", "mset a 1 b 2": "set a,new b,set b",
            "rename a b": "new b,rename_from a,rename_to b", "expire b 0": "del b", "del b": "",
            "rpush l x": "new l,rpush l", "lmove l l left right": "rpush l,lpop l",
            "rpoplpush l m": "new m,lpush m,rpop l,del l", "sadd s x": "new s,sadd s", "sadd s x": "",
            "smove s t x": "srem s,del s,new t,sadd t", "sinterstore t s": "del t", "sinterstore t s": "",
            "zadd z 1 x": "new z,zadd z", "zadd z 1 x": "", "zadd z incr 1 x": "zincr z",
            "zpopmin z": "zpopmin z,del z", "hset m f 1": "", "sort m alpha store n": "new n,sortstore n",
            "flushall": "",
        ]
        for (line, expected) in cases {
            let events = try messages(of: line).map { $0.dropFirst("__keyevent@0__:".count) }
            #expect(events.joined(separator: ",") == expected, "\(line)")
        }
    }

    @Test func theSettingSelectsClassesAndChannels() throws {
        #expect(try messages(of: "set a 1") == [])
        try enable("A")
        #expect(try messages(of: "set a 1") == [])
        try enable("KEg")
        #expect(try messages(of: "set a 1 ex 5") == ["__keyspace@0__:a expire", "__keyevent@0__:expire a"])
        #expect(try messages(of: "set a 1 ex 5", hasSubscribers: false) == [])
        try enable("Kg")
        #expect(try messages(of: "move a 15") == ["__keyspace@0__:a move_from", "__keyspace@15__:a move_to"])
    }

    @Test func aChannelWithAnOverlongNameGetsNoEvent() throws {
        try enable("KE$")
        let key = String(repeating: "k", count: CommandLimits.maximumChannelBytes - "__keyspace@0__:".count)
        #expect(try messages(of: "set \(key) 1").count == 2)
        #expect(try messages(of: "set \(key)k 1") == ["__keyevent@0__:set \(key)k"])
    }

    @Test func eventsDoNotCountTowardsTheRequestsWorkLimit() throws {
        try enable("KEAn")
        let arguments = ["mset", "a", "1", "b", "2"].map { Array($0.utf8) }
        let work = try redis.commit { context in
            _ = try context.call(CommandTable.resolve(arguments), arguments)
            return context.budget.totalWork
        }
        redis("del", "a", "b")
        // The two further lookups find out whether the keys are new.
        redis.limits.workUnits = work + 2 * Work.lookup
        #expect(try messages(of: "mset a 1 b 2").count == 8)
    }

    @Test func theSettingIsParsedAndPrintedAsInRedis() throws {
        for (text, printed) in ["": "", "KA": "AK", "Eg$lshzxetd": "AE", "ExgK": "gxKE", "nE": "nE", "EAn": "AnE"] {
            #expect(try EventClasses(parsing: Array(text.utf8)).description == printed)
        }
        for text in ["Em", "E?"] {
            #expect(throws: CommandError.self) { try EventClasses(parsing: Array(text.utf8)) }
        }
    }

    @Test func theSettingIsATrailingFieldOfTheRoot() throws {
        try enable("Ex")
        #expect(redis.records[redis.layout.rootKey]?.value == Root().encoded + [0x82, 0x02])
        try enable("xE")
        #expect(redis.writes == 0)
        try enable("")
        #expect(redis.records[redis.layout.rootKey]?.value == Root().encoded)
    }
}
