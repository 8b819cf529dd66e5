import Foundation
import KVFileBackend
import KVProtocols
import KVReplication
import KVStorage
import KVTestSupport
import Testing

@testable import KVNode

/// Bits flip in records that no client reads.
@Suite(.serialized) struct ScrubTests {
    private static let text = "a value that lies there and is not read"

    private func put(_ node: Node, _ key: String, _ value: String) async throws {
        // Every attempt writes the same value, so an unknown outcome can be repeated.
        try await eventually("\(key) is written") {
            let result = await node.execute(
                .put(try Key(key), value: Array(value.utf8), expiresAt: 0, .none), timeoutMilliseconds: 30_000)
            if case .written = result.outcome { return true }
            throw TestFailure(what: "a put, got \(result.outcome)")
        }
    }

    private func file(_ cluster: TestCluster, _ member: TestCluster.Member, _ key: String) -> URL {
        cluster.directory.appending(path: member.name).appending(path: key)
    }

    private func content(_ url: URL) -> String? {
        (try? Data(contentsOf: url)).map { String(decoding: $0, as: UTF8.self) }
    }

    private func flip(_ url: URL) throws {
        let handle = try FileHandle(forUpdating: url)
        try handle.seek(toOffset: 3)
        try handle.write(contentsOf: Data([UInt8(ascii: "#")]))
        try handle.close()
    }

    private func counter(_ name: String, _ member: TestCluster.Member) async -> UInt64 {
        await member.node.status().counters.first { $0.name == name }?.value ?? 0
    }

    /// The key's leader or one of its followers. Waits until a member reports that it is the leader, which none does
    /// during an election.
    private func member(
        of key: String, leads: Bool, among members: [TestCluster.Member]
    ) async throws -> TestCluster.Member {
        var found: TestCluster.Member?
        try await eventually("\(key) has a leader") {
            let replicas = await members[0].node.replicas(of: try Key(key)).replicas
            guard replicas.contains(where: \.isLeader) else { return false }
            found = members.first { $0.name == replicas.first { $0.isLeader == leads }?.node }
            return found != nil
        }
        return try #require(found)
    }

    @Test(arguments: [true, false])
    func `a flipped bit is repaired even if the key is never read`(onLeader: Bool) async throws {
        // A follower is repaired at its leader's next comparison, after 16 election timeouts.
        let cluster = try TestCluster(nodes: 3, scrubBytesPerSecond: 64 << 20, electionTimeout: 400)
        let members = try await cluster.startSettled()
        for index in 0..<12 { try await put(members[index % 3].node, "key\(index)", Self.text) }
        for member in members {
            for index in 0..<12 {
                try await eventually("key\(index) is in the backend of \(member.name)") {
                    content(file(cluster, member, "key\(index)")) == Self.text
                }
            }
        }
        var corrupt: [(member: TestCluster.Member, url: URL)] = []
        for index in 0..<12 {
            let member = try await member(of: "key\(index)", leads: onLeader, among: members)
            let url = file(cluster, member, "key\(index)")
            try flip(url)
            corrupt.append((member, url))
        }
        for (member, url) in corrupt {
            try await eventually("\(url.lastPathComponent) is whole again on \(member.name)") {
                content(url) == Self.text
            }
        }
        var found: UInt64 = 0
        var replaced: UInt64 = 0
        for member in members {
            found += await counter("scrub_damaged", member)
            replaced += await counter("damaged_records", member)
            #expect(await counter("scrub_passes", member) > 0)
            try await eventually("nothing waits on \(member.name)") {
                await member.node.status().reasons.isEmpty
            }
        }
        #expect(found >= 1 && found <= 12)
        #expect(replaced >= found)
        for index in 0..<12 {
            let result = await members[index % 3].node.execute(
                .get(try Key("key\(index)")), timeoutMilliseconds: 10_000)
            guard case .value(let record) = result.outcome else {
                throw TestFailure(what: "a read, got \(result.outcome)")
            }
            #expect(record.value == Array(Self.text.utf8))
        }
        try await cluster.end(members)
    }

    /// There is no scrub here, so a listing is the first to find the corruption, as it reads the values.
    @Test func `a listing does not silently omit corrupt records`() async throws {
        let cluster = try TestCluster(nodes: 3)
        let members = try await cluster.startSettled()
        for index in 0..<6 { try await put(members[index % 3].node, "key\(index)", Self.text) }
        for member in members {
            for index in 0..<6 {
                try await eventually("key\(index) is in the backend of \(member.name)") {
                    content(file(cluster, member, "key\(index)")) == Self.text
                }
            }
        }
        // During an election another node may read the page, so that the corrupt record is not read. The listing is
        // then repeated.
        try await eventually("a leader's damaged record is replaced because of a listing") {
            let leader = try await member(of: "key3", leads: true, among: members)
            // The file exists before the overlay releases the record.
            try await eventually("\(leader.name) reads from its backend") {
                await leader.node.core.report()?.overlayBytes == 0
            }
            let corrupt = file(cluster, leader, "key3")
            if content(corrupt) == Self.text { try flip(corrupt) }
            let request = ListRequest(prefix: [], after: nil, limit: 100, values: true, localOnly: false)
            try await eventually("a page is whole again") {
                let page = await members[1].node.list(request)
                #expect(page.entries.count == 6 || !page.incomplete.isEmpty, "a key is missing without a word")
                return page.entries.count == 6 && page.incomplete.isEmpty
            }
            guard try await member(of: "key3", leads: true, among: members).name == leader.name else { return false }
            try await eventually("the record is whole again") { content(corrupt) == Self.text }
            return true
        }
        try await cluster.end(members)
    }

    @Test func `files that vanished while the nodes were down are repaired without being read`() async throws {
        let cluster = try TestCluster(nodes: 3, scrubBytesPerSecond: 64 << 20)
        var members = try await cluster.startSettled()
        for index in 0..<12 { try await put(members[index % 3].node, "key\(index)", Self.text) }
        for member in members { try await cluster.stop(member) }
        let lost = (0..<12).map { file(cluster, members[0], "key\($0)") }
        for url in lost { try FileManager.default.removeItem(at: url) }
        members = try await cluster.startSettled()
        for url in lost {
            try await eventually("\(url.lastPathComponent) is back") { content(url) == Self.text }
        }
        for index in 0..<12 {
            for member in members { #expect(content(file(cluster, member, "key\(index)")) == Self.text) }
        }
        #expect(await counter("scrub_inconsistent", members[0]) > 0)
        #expect(await counter("scrub_inconsistent", members[1]) == 0)
        try await cluster.end(members)
    }

    // MARK: One partition's store

    private struct Fixture {
        let directory: URL
        let backend: any StorageBackend
        let storage: NodeStorage
        let partition: PartitionID
        let keys: [Key]

        init() throws {
            directory = FileManager.default.temporaryDirectory.appending(path: "kv-scrub-tests-\(UUID().uuidString)")
            let dataDirectory = try DataDirectory(path: directory.path, backendType: "file")
            backend = try FileBackend.factory.open(BackendContext(path: directory.path, partitions: 1))
            partition = PartitionID(0)
            keys = try (0..<20).map { try Key("key\($0)") }
            try backend.apply(keys.map { .put(PartitionID(0), $0, Fixture.record($0, 5)) })
            storage = try NodeStorage(
                directory: dataDirectory, backend: backend, partitions: 1,
                settings: NodeStorage.Settings(seed: 7, segmentBytes: 1 << 20), notify: { _ in })
        }

        static func record(_ key: Key, _ sequence: UInt64) -> Record {
            Record(
                key: key, version: Version(ballot: Ballot(counter: 1, node: NodeID(1)), sequence: sequence),
                value: Array("value".utf8))
        }

        func end() throws {
            try storage.stop()
            try FileManager.default.removeItem(at: directory)
        }
    }

    @Test(arguments: [5, 6] as [UInt64])
    func `a record found corrupt is treated as unknown until it is replaced`(sequence: UInt64) throws {
        let fixture = try Fixture()
        var store = PartitionStore(partition: fixture.partition, storage: fixture.storage)
        let key = fixture.keys[3]
        let before = store.digest
        try flip(fixture.directory.appending(path: "key3"))
        let isNew = [store.corruptKeys.insert(key), store.corruptKeys.insert(key)]
        #expect(isNew == [true, false])
        guard case .corrupt = store.version(of: key), case .corrupt = store.record(of: key) else {
            throw TestFailure(what: "a damaged record without a version")
        }
        let bucket: UInt64 = 1 << UInt64(PartitionDigest.bucket(of: key))
        #expect(store.digest.differing(from: before) == bucket)
        let page = store.finishWalkPage(
            try #require(store.versions(after: nil, through: nil, limit: 100).value), after: nil)
        #expect(page.entries.filter { $0.version == .zero }.map(\.key) == [key])
        store.put(key, Fixture.record(key, sequence), replacing: .corrupt)
        #expect(store.record(of: key).value == Fixture.record(key, sequence))
        #expect(store.corruptKeys.keys.isEmpty)
        #expect(store.repairedRecordCount == 1)
        var expected = before
        expected.update(
            key, from: Fixture.record(key, 5).version, to: Fixture.record(key, sequence).version, seed: 7)
        #expect(store.digest == expected)
        try fixture.end()
    }

    @Test func `a range scan does not run through unflushed purges beyond the range`() throws {
        let fixture = try Fixture()
        var store = PartitionStore(partition: fixture.partition, storage: fixture.storage)
        let keys = fixture.keys.sorted()
        for key in keys.dropLast() { store.purge(key, replacing: Fixture.record(key, 5).version) }
        #expect(store.versions(after: nil, through: keys[3], limit: 1).value == WalkPage(entries: [], next: keys[15]))
        #expect(store.versions(after: nil, through: nil, limit: 1).value?.entries.map(\.key) == [keys[19]])
        try fixture.end()
    }

    @Test func `a corrupt record is replaced even if its header claims a newer version`() throws {
        let fixture = try Fixture()
        let key = fixture.keys[4]
        // The header now names a version that never existed; only the checksum can reveal that.
        let wrong = Record(
            version: Fixture.record(key, 1 << 40).version, value: Array("value".utf8), expiresAt: 0,
            checksum: Fixture.record(key, 5).checksum)
        try fixture.backend.apply([.put(fixture.partition, key, wrong)])
        var store = PartitionStore(partition: fixture.partition, storage: fixture.storage)
        let before = store.digest
        _ = store.corruptKeys.insert(key)
        store.put(key, Fixture.record(key, 5), replacing: .corrupt)
        #expect(store.digest != before, "the replaced version is unknown, so the replica has to be rebuilt")
        #expect(store.record(of: key).value == Fixture.record(key, 5))
        try fixture.end()
    }
}
