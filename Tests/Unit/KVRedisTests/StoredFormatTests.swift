import KVProtocols
import Testing

@testable import KVRedisCommands

/// The format is permanent. A failure here means that existing data would become unreadable.
struct StoredFormatTests {
    private let redis = MemoryDatabase()
    private let header: Bytes = [0xFF, 0x6B, 0x76, 0x72, 0x65, 0x64, 0x69, 0x73, 1]

    private func name(of key: Bytes) throws -> String {
        try redis.commit { try $0.keyspace.storedKey(key, in: 0) }.description
    }

    private func value(at name: String) throws -> Bytes? { redis.records[try Key(name)]?.value }

    @Test(
        arguments: [
            ([], ""), (Array("a/b {c}\n".utf8), "a/b {c}\n"), (Array("é€😀".utf8), "é€😀"),
            ([0, 0x25, 0xFF], "%00%25%FF"),
            ([0xC0, 0x80], "%C0%80"), ([0xED, 0xA0, 0x80], "%ED%A0%80"), ([0xE2, 0x82, 0x61, 0xC3], "%E2%82a%C3"),
        ] as [(Bytes, String)])
    func keysAreEscaped(key: Bytes, stored: String) throws {
        #expect(try name(of: key) == "{test}0/" + stored)
    }

    @Test func longKeysAreTruncatedAtACharacterBoundary() throws {
        let letters = String(repeating: "a", count: 400)
        #expect(try name(of: Array(letters.utf8)) == "{test}0/" + letters)
        #expect(
            try name(of: Array(letters.utf8) + [0x61]) == "{test}0/\(letters.prefix(334))%#"
                + "15284784611353b6efe63673dceed62633e84e51cfcd65b0c0bcff9794d9c09f")
        #expect(
            try name(of: Bytes(repeating: 0, count: 134))
                == "{test}0/\(String(repeating: "%00", count: 111))%#"
                + "e7e7ba7c94c2574ab9e0d47a90f4660dd0b83d4a935141568c8bfc1024ec87cb")
    }

    @Test func internalRecordsHaveFixedNames() {
        let layout = redis.layout
        #expect(layout.rootKey.description == "{test}!root")
        #expect([15, 1 << 63].map { layout.spacePrefix($0).text } == ["{test}15/", "{test}8000000000000000/"])
        #expect(layout.pageKey(26, of: 255).description == "{test}!p/ff/1a")
        #expect(layout.scriptsPrefix(generation: 255).text == "{test}!s/ff/")
        #expect(layout.deduplicationKey(listenerID: 255, part: 10).description == "{test}!d/ff/10")
    }

    @Test(arguments: ["", "Jobs", "a}b", "é", String(repeating: "a", count: 33)])
    func invalidDatabaseNamesAreRejected(name: String) { #expect(KeyLayout(database: name) == nil) }

    @Test func everyKeyHasItsOwnValidNameAndIsListed() throws {
        var random = SplitMix64(seed: 1)
        let pieces: [Bytes] = [[0], [0x25], [0x23], [0x30], [0x61], [0xFF], [0xC3], [0xA9], Array("😀".utf8)]
        var keys: Set<Bytes> = [[], Bytes(repeating: 0xFF, count: CommandLimits.maximumKeyBytes)]
        for _ in 0..<300 {
            let length = [1, 2, 3, 160, 180].randomElement(using: &random)!
            let key = (0..<length).flatMap { _ in pieces.randomElement(using: &random)! }
            keys.formUnion([key, key + [0x61]])
        }
        // The longest database name and space give the longest stored keys.
        let layout = try #require(KeyLayout(database: String(repeating: "d", count: 32)))
        let records = RecordSet(source: redis, now: 1, limits: redis.limits)
        let keyspace = Keyspace(records: records, layout: layout, seed: 1)
        try keyspace.flush(0)
        for key in keys { try keyspace.put(key, Entry(payload: key), in: 0) }
        for (name, _) in records.writes { #expect(throws: Never.self) { try Key(validating: name.bytes) } }
        #expect(try keys.allSatisfy { try keyspace.get($0, in: 0)?.payload == $0 })
        let listed = try keyspace.scan(0, after: nil, limit: 1_000).keys
        #expect(listed.count == keys.count && Set(listed) == keys)
    }

    @Test func recordsThatNoKeyMapsToAreNotListed() throws {
        try redis.commit { context in
            for name in ["%", "%4", "%41", "%ff", "%+1", "a%#00", String(repeating: "a", count: 401)] {
                try context.keyspace.records.put(Key("{test}0/" + name), .init([]))
            }
        }
        redis.expectSession("KEYS * => []\nRANDOMKEY => nil")
    }

    @Test func onlyAmbiguousStringsGetAnEnvelope() throws {
        let magic = Array(header.dropLast())
        for string in [[], [0xFF], Array(magic.dropLast()), magic, header + [1, 0, 1, 0, 0]] {
            redis.run([Array("SET".utf8), [0x6B], string])
            #expect(try value(at: "{test}0/k") == (string.starts(with: magic) ? header + [0, 0] + string : string))
            #expect(redis("GET", "k") == .bulk(string))
        }
    }

    @Test func theValueOfATruncatedKeyContainsTheFullKey() throws {
        let key = Bytes(repeating: 0x61, count: 401)
        redis.run([Array("SET".utf8), key, [7]])
        #expect(try value(at: name(of: key)) == header + [0, 0x91, 3] + key + [7])
        redis.run([Array("RENAME".utf8), key, [0x6B]])
        #expect(redis.records.values.map(\.value) == [[7]])
    }

    @Test func aCollectionHeadRoundTripsAndIsRejectedIfTruncated() throws {
        var entry = Entry(type: .hash, payload: [9])
        (entry.count, entry.treeID, entry.pageCount) = (300, 5, 2)
        try redis.commit { try $0.put([0x6B], entry) }
        let stored = header + [4, 0, 0xAC, 2, 5, 2, 0, 9]
        #expect(try value(at: "{test}0/k") == stored)
        #expect(try Entry(stored: .init(stored)) == entry)
        for length in 8..<stored.count - 1 {
            #expect(throws: MalformedBytes.self) { try Entry(stored: .init(Array(stored.prefix(length)))) }
        }
        #expect(throws: MalformedBytes.self) { try Entry(stored: .init(header.dropLast() + [2, 0, 0])) }
        #expect(ValueType.allCases.map { "\($0.rawValue)\($0.name)" }.joined() == "0string1list2set3zset4hash5stream")
    }

    @Test func theRootRecordMapsDatabasesToSpaces() throws {
        redis("SWAPDB", 0, 1)
        let spaces: Bytes = [1, 0] + Bytes(2...15)
        #expect(try value(at: "{test}!root") == header + [17, 16] + spaces + [0])
    }

    @Test(
        arguments: [
            ("K", [1]), ("E", [2]), ("g", [4]), ("$", [8]), ("l", [0x10]), ("s", [0x20]), ("h", [0x40]),
            ("z", [0x80, 1]), ("x", [0x80, 2]), ("e", [0x80, 4]), ("t", [0x80, 8]), ("d", [0x80, 0x10]),
            ("n", [0x80, 0x20]),
        ] as [(String, Bytes)])
    func theRootEndsWithTheNotificationSetting(setting: String, bits: Bytes) throws {
        var root = Root()
        root.eventClasses = try EventClasses(parsing: Array(setting.utf8))
        let start: Bytes = header + [17, 16] + Bytes(0...15)
        let stored: Bytes = start + [0] + bits
        #expect(root.encoded == stored)
        #expect(try Root(encoded: stored) == root)
    }

    @Test func streamMetadataEndsWithTheDestroyedGroups() throws {
        let ids: Bytes = Bytes(1...4).flatMap { Bytes(repeating: 0, count: 7) + [$0] }
        let stored: Bytes = ids + [0xAC, 2, 7, 2, 5, 6]
        var reader = ByteReader(stored)
        let metadata = try StreamMetadata(&reader, count: 0)
        #expect(metadata.lastID == StreamID(milliseconds: 1, sequence: 2))
        #expect(metadata.maxDeletedID == StreamID(milliseconds: 3, sequence: 4))
        #expect(
            metadata.entriesAdded == 300 && metadata.lastAllocatedNumber == 7 && metadata.destroyedGroups == [5, 6])
        #expect(metadata.stored == stored)
    }

    @Test func reclaimTasksFollowTheirCollection() throws {
        var entry = Entry(type: .list, payload: [], expiresAt: 1 << 44)
        (entry.count, entry.treeID, entry.pageCount) = (1, 0x7F, 1)
        try redis.commit { try $0.put([0x61], entry) }
        redis("RENAME", "a", "b")
        let due: Bytes = [0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 4]
        let (start, owner) = (header + [19, 0, 0x7F], [9] + Bytes("{test}0/b".utf8))
        #expect(try value(at: "{test}!r/0000100000000000-0-7f") == start + due + owner)
        #expect(redis.records.count == 2)
        redis("PERSIST", "b")
        #expect(redis.records.count == 1)
        redis("SET", "b", "v")
        #expect(try value(at: "{test}!r/0000000000000000-0-7f") == start + [0] + owner)
    }
}
