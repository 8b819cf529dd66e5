import KVProtocols
import Testing

@testable import KVRedisCommands

@Suite struct ConsumerGroupTests {
    let redis = MemoryDatabase()

    private func add(_ ids: ClosedRange<UInt64>, value: String = "v") throws {
        try redis.commit { context in
            let stream = try EntryStream(Array("x".utf8), context)
            for id in ids {
                try stream.append(StreamID(milliseconds: id, sequence: 0), fields: [[0x66], Array(value.utf8)])
            }
            try stream.save()
        }
    }

    private func field(_ name: String, of reply: Reply) -> String? {
        switch reply {
        case .array(let items): items.first.flatMap { field(name, of: $0) }
        case .map(let items): items.firstIndex(of: .text(name)).map { items[$0 + 1].transcribed }
        default: nil
        }
    }

    private var pages: Int { redis.records.keys.count { $0.hasPrefix(Array("{test}!p/".utf8)) } }

    @Test func aJobIsPendingUntilItIsAcknowledged() throws {
        try add(1...4)
        redis.expectTranscript(
            """
            xgroup create x g 0
            xgroup create x g $ => !BUSYGROUP
            xreadgroup group g a count 2 streams x > => [[x [[1-0 [f v]] [2-0 [f v]]]]]
            xreadgroup group g b count 1 noack streams x > => [[x [[3-0 [f v]]]]]
            xreadgroup group g b streams x > => [[x [[4-0 [f v]]]]]
            xreadgroup group g b streams x > => null[]
            xpending x g => [:3 1-0 4-0 [[a 2] [b 1]]]
            xdel x 2
            """)
        redis.now += 50
        redis.expectTranscript(
            """
            xreadgroup group g a streams x 0 => [[x [[1-0 [f v]] [2-0 null[]]]]]
            xpending x g - + 9 => [[1-0 a :0 :2] [2-0 a :50 :1] [4-0 b :50 :1]]
            xpending x g idle 50 - + 9 a => [[2-0 a :50 :1]]
            xack x g 1 bad => !ERR Invalid stream ID
            xack x g 1 1 3 => :1
            xack x none 4 => :0
            xinfo consumers x g => [map[name a pending :1 idle :0 inactive :50] map[name b pending :1 idle :50 inactive :50]]
            xgroup delconsumer x g a => :1
            xgroup setid x g 3
            xreadgroup group g c streams x > => [[x [[4-0 [f v]]]]]
            xpending x g => [:1 4-0 4-0 [[c 1]]]
            xreadgroup group g c streams x none > > => !NOGROUP No such key 'none' or consumer group 'g' in XREADGROUP
            """)
    }

    @Test func onlyIdleEntriesAreClaimed() throws {
        try add(1...5)
        redis.expectTranscript("xgroup create x g 0\nxreadgroup group g a count 4 streams x >\nxdel x 2")
        redis.now += 100
        redis.expectTranscript(
            """
            xclaim x g b 101 1 => []
            xclaim x g b 100 1 5 => [[1-0 [f v]]]
            xautoclaim x g c 100 - count 2 => [4-0 [[3-0 [f v]]] [2-0]]
            xautoclaim x g c 100 4 justid => [0-0 [4-0] []]
            xclaim x g d 0 5 9 force justid idle 7 retrycount 9 lastid 5 => [5-0]
            xpending x g - + 9 => [[1-0 b :0 :2] [3-0 c :0 :2] [4-0 c :0 :1] [5-0 d :7 :9]]
            xreadgroup group g a streams x x > 0 => [[x []]]
            """)
    }

    @Test func lagCountsTheUndeliveredEntries() throws {
        try add(1...5)
        redis("xgroup", "create", "x", "g", 0)
        let progress = { ["entries-read", "lag"].map { field($0, of: redis("xinfo", "groups", "x")) } }
        #expect(progress() == ["null", ":5"])
        redis.expectTranscript("xreadgroup group g a count 1 streams x >")
        #expect(progress() == [":1", ":4"])
        redis("xdel", "x", 3)
        #expect(progress() == [":1", ":3"])
        redis.expectTranscript("xreadgroup group g a streams x >\nxadd x 6 f v")
        #expect(progress() == [":5", ":1"])
        redis.expectTranscript(
            "xsetid x 2 => !ERR The ID specified\nxsetid x 7 entriesadded \(Int64.max)\nxadd x 8 f v")
    }

    @Test(arguments: ["xdel x 2", "xdel x 1 2", "xtrim x maxlen 2"])
    func lagReachesZeroAfterAnUnreadEntryIsRemoved(removal: String) throws {
        try add(1...4)
        redis.expectTranscript("xgroup create x g 0\nxreadgroup group g a count 1 streams x >\n\(removal)")
        #expect(field("lag", of: redis("xinfo", "groups", "x")) == ":2")
        redis.expectTranscript("xreadgroup group g a streams x >")
        #expect(field("lag", of: redis("xinfo", "groups", "x")) == ":0")
    }

    @Test func pollingAnEmptyGroupRarelyWrites() {
        redis.expectTranscript("xgroup create x g $ mkstream\nxreadgroup group g a streams x >")
        for (step, writes) in [(999, 0), (1, 1), (1, 0)] {
            redis.now += UInt64(step)
            redis.expectTranscript("xreadgroup group g a streams x > => null[]")
            #expect(redis.writes == writes)
        }
    }

    @Test func aStreamOfLevel8IsReadAndGetsItsCountersAtTheNextWrite() throws {
        try add(1...3)
        redis("xdel", "x", 1)
        try redis.commit { context in
            let collection = try #require(try TreeCollection.open([0x78], as: .stream, context))
            collection.metadata.removeLast(collection.metadata.count - 16)
            try collection.save()
        }
        #expect(try redis.commit { try TreeCollection.open([0x78], as: .stream, $0)?.metadata.count } == 16)
        redis.expectTranscript("xinfo groups x => []\nxrange x - + => [[2-0 [f v]] [3-0 [f v]]]")
        redis.expectTranscript("xgroup create x g 2\nxadd x 4 f v")
        redis.expectTranscript("xadd x 5 f v\nxreadgroup group g a count 1 streams x > => [[x [[3-0 [f v]]]]]")
        #expect(field("entries-added", of: redis("xinfo", "stream", "x")) == ":4")
    }

    @Test func groupsAreCopiedRenamedAndDeletedWithTheirKey() throws {
        redis.limits.pageBytes = 128
        try add(1...60)
        redis.expectTranscript(
            """
            xgroup create x g 0
            xreadgroup group g a streams x >
            copy x y => :1
            rename y z
            xack z g 1 => :1
            xpending x g => [:60 1-0 60-0 [[a 60]]]
            xpending z g => [:59 2-0 60-0 [[a 59]]]
            """)
        let balances = redis.records.compactMap { key, record -> UInt64? in
            guard key.hasPrefix(Array("{test}!p/".utf8)) else { return StoredLinks.linkChecksum(ofHead: record.value!) }
            return StoredLinks.linkChecksum(
                ofPage: Int(key.bytes.text.split(separator: "/").last!, radix: 16)!, record.value!)
        }
        #expect(balances.count == pages + 2 && balances.reduce(0, &+) == 0)
        redis.expectTranscript("del x\nxadd x 1 f v\nxinfo groups x => []")
    }

    @Test func aLargeGroupCostsFewRecordsPerCommand() throws {
        try add(1...1_200)
        redis.expectTranscript("xgroup create x g 0\nxgroup create x h 0\nxreadgroup group h a count 1 streams x >")
        let before = pages
        redis.expectTranscript("xreadgroup group g a count 1199 streams x >")
        for line in ["xack x g 600 => :1", "xreadgroup group g b streams x >", "xclaim x g b 0 9", "xpending x g"] {
            redis.expectTranscript(line)
            #expect(redis.reads <= 16 && redis.writes <= 8, "\(line)")
        }
        redis.expectTranscript("xgroup destroy x g => :1\nxgroup create x g $\nxpending x g => [:0 null null null[]]")
        #expect(pages > before)
        redis.expectTranscript("xadd x maxlen 1200 * f v\nxpending x h => [:1 1-0 1-0 [[a 1]]]")
        #expect(pages <= before + 1)
    }

    @Test func trimmingALargeStreamKeepsItsGroups() throws {
        redis.limits.pageBytes = 128
        try add(1...400)
        redis.expectTranscript("xgroup create x g 395\nxreadgroup group g a count 4 streams x >")
        redis.limits.maximumWrittenRecords = 30
        redis.expectTranscript(
            """
            xtrim x maxlen 2 => :398
            xpending x g => [:4 396-0 399-0 [[a 4]]]
            xreadgroup group g a streams x > => [[x [[400-0 [f v]]]]]
            """)
    }

    @Test func aLargeBacklogIsDeliveredInParts() throws {
        try add(1...6, value: String(repeating: "v", count: 1_000_000))
        redis("xgroup", "create", "x", "g", 0)
        let ids = { (line: String) in
            redis.run(BudgetCases.arguments(of: line, repetitions: 1)).flattenedStrings.filter { $0.utf8.count == 3 }
        }
        #expect(ids("xreadgroup group g a streams x >") == ["1-0", "2-0", "3-0", "4-0"])
        #expect(ids("xreadgroup group g a streams x >") == ["5-0", "6-0"])
        #expect(ids("xreadgroup group g a streams x 0") == ["1-0", "2-0", "3-0", "4-0"])
        #expect(ids("xautoclaim x g b 0 -") == ["5-0", "1-0", "2-0", "3-0", "4-0"])
    }

    @Test func aGroupMayBeNamedLikeAnOption() throws {
        let arguments = BudgetCases.arguments(of: "xreadgroup group streams a streams x >", repetitions: 1)
        #expect(try CommandTable.resolve(arguments).keys(in: arguments) == [[0x78]])
    }

    @Test func theStoredFormatIsFixed() throws {
        redis.now = 5
        redis.expectTranscript(
            "xadd x 1-2 f v\nxadd x 3-4 f v\nxdel x 3-4\nxgroup create x g 0\nxreadgroup group g a streams x >")
        let id: (UInt8, UInt8) -> Bytes = { [0, 0, 0, 0, 0, 0, 0, $0, 0, 0, 0, 0, 0, 0, 0, $1] }
        let (metadata, items) = try redis.commit { context in
            let collection = try #require(try TreeCollection.open([0x78], as: .stream, context))
            return (collection.metadata, try collection.tree(1).items(in: 0..<9))
        }
        #expect(metadata == Array([id(3, 4), id(3, 4), [2, 2, 0]].joined()))
        let keys: [Bytes] = [[0, 0x67], [1, 0, 0x61], [1, 1, 2], [1, 2] + id(1, 2), [1, 3, 2] + id(1, 2)]
        let values: [Bytes] = [[1] + id(1, 2) + [0], [2, 5, 5], [0x61], [2, 5, 1], []]
        #expect(items.map(\.key) == keys && items.map(\.value) == values)
    }

    @Test func aCorruptByteNeverCausesACrash() throws {
        try add(1...2)
        redis.expectTranscript("xgroup create x g 0\nxreadgroup group g a count 1 streams x >")
        let entry = try redis.storedEntry("x")
        let commands = [
            "xreadgroup group g a streams x x > 0", "xautoclaim x g b 0 -", "xinfo stream x full", "xpending x g",
            "xgroup delconsumer x g a",
        ].map { BudgetCases.arguments(of: $0, repetitions: 1) }
        for index in entry.payload.indices {
            var corrupt = entry
            corrupt.payload[index] = index.isMultiple(of: 2) ? 0xFF : corrupt.payload[index] &+ 1
            for command in commands {
                try redis.commit { try $0.put([0x78], corrupt) }
                if case .error = redis.run(command) { #expect(redis.writes == 0) }
            }
        }
    }
}
