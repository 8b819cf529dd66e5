import Foundation
import KVConformance
import KVProtocols
import KVTestSupport
import Testing

/// Checks that the directories of released versions stay readable. `Fixtures/format-N` has one archive for each
/// backend. A new format gets its own directory, which this command creates:
///
///     KV_WRITE_FIXTURES=Tests/Unit/KVBackendsTests/Fixtures/format-2 swift test --filter FixtureTests
@Suite struct FixtureTests {
    /// The content of every fixture. It must never change, because the archives do not change.
    private static let records: [(key: String, record: Record)] = {
        func made(
            _ text: String, _ counter: UInt64, _ node: UInt32, _ sequence: UInt64, _ value: [UInt8]?,
            _ expiry: UInt64 = 0
        ) -> (String, Record) {
            let version = Version(ballot: Ballot(counter: counter, node: NodeID(node)), sequence: sequence)
            let key = Key(unchecked: Array(text.utf8))
            return (text, Record(key: key, version: version, value: value, expiresAt: expiry))
        }
        return [
            made("mykey", 1, 1, 1, Array("myvalue".utf8)),
            made("empty", 2, 1, 2, []),
            made("deleted", 3, 2, 9, nil),
            made("expires", 3, 2, 10, [1, 2, 3], 1_900_000_000_123),
            made("every byte", 4, 3, 11, (0...255).map { UInt8($0) }),
            made("long value", 5, 3, 12, (0..<20_000).map { UInt8(truncatingIfNeeded: $0 * 7 >> 3) }),
            made("../a/b", 6, 1, 13, Array("slashes".utf8)),
            made(".hidden", 6, 1, 14, Array("a dot".utf8)),
            made("日本語 é", 7, 1, 15, Array("text".utf8)),
            made(String(repeating: "/long", count: 96), 8, 1, 16, Array("480 bytes of key".utf8)),
            made(String(repeating: "x", count: 480), 9, 1, 17, nil),
            made("largest", .max, .max, .max, [0xFF], .max),
        ]
    }()

    private static let metadata: [(scope: MetadataScope, name: String, value: [UInt8])] = [
        (.node, "identity", Array("who I am".utf8)), (.node, "empty", []),
        (.partition(PartitionID(0)), "checkpoint", [1, 2, 3]),
        (.partition(PartitionID(7)), "digest", [UInt8](repeating: 9, count: 3_000)),
    ]

    /// The released backends. Plugins have their own formats.
    private static let testedBackends = TestedBackend.durable.filter { $0.library == nil }

    /// In format-2, sqlite keeps its records in a rowid table. No release wrote lmdb's format 1.
    private static var formats: [(format: String, type: String)] {
        testedBackends.map(\.factory.type).filter { $0 != "lmdb" }.map { ("format-1", $0) }
            + testedBackends.map(\.factory.type).filter { $0 != "file" }.map { ("format-2", $0) }
    }

    @Test("a directory of every released format is read record by record", arguments: formats)
    func read(format: String, type: String) throws {
        try read(format: format, type: type, options: [:])
    }

    @Test("an lmdb directory that is larger than its configured map opens")
    func fullMap() throws {
        guard TestedBackend.named("lmdb") != nil else { return }
        try read(format: "format-2", type: "lmdb", options: ["map_bytes": .integer(64 << 10)])
    }

    private func read(format: String, type: String, options: [String: OptionValue]) throws {
        let archive = try #require(
            Bundle.module.path(forResource: "\(type).tar", ofType: "gz", inDirectory: "Fixtures/\(format)"))
        let directory = try TestDirectory()
        try #require(
            output(
                of: "/bin/tar",
                ["--xattrs", "--xattrs-include=user.*", "--no-same-owner", "-xzf", archive, "-C", directory.path])
                != nil)
        let backend = try #require(TestedBackend.named(type)).open(directory, options: options)
        for (text, record) in FixtureTests.records {
            let key = try Key(text)
            #expect(try backend.read(key.partition, key) == record, "\(text)")
            #expect(try backend.version(key.partition, key) == record.version, "\(text)")
        }
        for (scope, name, value) in FixtureTests.metadata {
            #expect(try backend.metadata(scope, name) == value, "\(name)")
        }
        var found: [Key] = []
        for number in 0..<ConformanceSuite.partitions {
            found += try backend.scan(ScanRequest(partition: PartitionID(UInt16(number)), limit: 100)).entries.map(
                \.key)
        }
        #expect(try found.sorted() == FixtureTests.records.map { try Key($0.key) }.sorted())
        #expect(try backend.statistics().keys == UInt64(FixtureTests.records.count))
        // The backend must also be able to continue in the same directory.
        try backend.put(Key("mykey"), [5], 99)
        #expect(try backend.value(Key("mykey")) == [5])
        try backend.close()
        let again = try #require(TestedBackend.named(type)).open(directory)
        for (scope, name, value) in FixtureTests.metadata {
            #expect(try again.metadata(scope, name) == value, "\(name)")
        }
        #expect(try again.statistics().keys == UInt64(FixtureTests.records.count))
        try again.close()
    }

    private static let target = ProcessInfo.processInfo.environment["KV_WRITE_FIXTURES"]

    @Test(
        "archives are written to the directory in KV_WRITE_FIXTURES", .enabled(if: target != nil),
        arguments: testedBackends)
    func write(subject: TestedBackend) throws {
        let target = try #require(FixtureTests.target)
        let directory = try TestDirectory()
        let backend = try subject.open(directory)
        try backend.put(Key("purged"), [1])
        try backend.apply(
            FixtureTests.records.map { text, record in
                let key = try Key(text)
                return .put(key.partition, key, record)
            } + FixtureTests.metadata.map { .metadata($0.scope, $0.name, $0.value) })
        try backend.apply([.purge(Key("purged").partition, Key("purged"))])
        try backend.close()
        #expect(
            output(
                of: "/bin/tar",
                [
                    "--xattrs", "--xattrs-include=user.*", "--owner=0", "--group=0", "-czf",
                    "\(target)/\(subject.factory.type).tar.gz", "-C", directory.path, ".",
                ]) != nil)
    }
}
