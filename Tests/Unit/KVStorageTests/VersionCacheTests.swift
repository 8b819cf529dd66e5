import KVProtocols
import KVTestSupport
import Synchronization
import Testing

@testable import KVSimulatedStorage
@testable import KVStorage

@Suite struct VersionCacheTests {
    let place: TestDirectory
    let partition = PartitionID(1)

    init() throws { place = try TestDirectory(isCreated: false) }

    private func version(_ sequence: UInt64) -> Version {
        Version(ballot: Ballot(counter: 7, node: NodeID(3)), sequence: sequence)
    }

    @Test func `the cache returns only the latest version, however often keys evict each other`() throws {
        let cache = VersionCache(partitions: 4)
        var noted: [Int: [Key: Version]] = [:]
        var random = SystemRandomNumberGenerator()
        var told = 0
        for step in 0..<400_000 {
            let partition = Int.random(in: 0..<4, using: &random)
            let key = try key("k\(Int.random(in: 0..<60_000, using: &random))")
            switch Int.random(in: 0..<20_000, using: &random) {
            case 0:
                cache.forgetPartition(partition)
                noted[partition] = [:]
            case 1..<3_000:
                cache.forget(partition, key)
                noted[partition]?[key] = nil
            case 3_000..<12_000:
                cache.set(partition, key, version(UInt64(step)))
                noted[partition, default: [:]][key] = version(UInt64(step))
            default:
                guard let version = cache.version(partition, key) else { continue }
                told += 1
                #expect(version == noted[partition]?[key])
            }
        }
        #expect(told > 1_000)
    }

    @Test func `the version of a record being replaced needs no second backend lookup`() throws {
        let backend = FakeBackend()
        let fixture = try StorageFixture(place, backend: backend)
        let storage = fixture.storage
        for number in 0..<10 { try storage.write(partition, try key("k\(number)"), 1, "v") }
        fixture.flush()
        let reads = backend.state.withLock { $0.reads }
        for number in 0..<10 {
            let key = try key("k\(number)")
            let record = try storage.read(partition, key)
            #expect(try storage.version(partition, key) == record?.version)
        }
        #expect(backend.state.withLock { $0.reads } == reads + 10, "the ten reads, and no look-up for a version")
        let held = try #require(try storage.version(partition, try key("k0")))
        storage.purge(partition, try key("k0"), replacing: held)
        #expect(try storage.version(partition, try key("k0")) == nil)
        storage.wipe(partition)
        #expect(try storage.version(partition, try key("k1")) == nil)
        fixture.flush()
        #expect(try storage.version(partition, try key("k1")) == nil)
        try storage.stop()
    }

    /// A recomputed digest includes the record as unreadable, and exactly that must be subtracted when it is replaced.
    @Test func `recomputing a digest evicts corrupt and missing records from the cache`() throws {
        let backend = FakeBackend()
        let fixture = try StorageFixture(place, backend: backend)
        let storage = fixture.storage
        let broken = try key("b")
        for name in ["a", "b", "c"] { try storage.write(partition, try key(name), 1, "v") }
        fixture.flush()
        backend.state.withLock { _ = $0.corrupt.insert(broken) }
        #expect(try storage.version(partition, broken) != nil)
        try storage.recomputeDigest(of: partition)
        #expect { try storage.version(partition, broken) } throws: { ($0 as? StorageError)?.code == .damaged }
        // A record that is gone is not in the new digest either.
        let lost = try key("c")
        backend.state.withLock { $0.content.records[partition]?[lost] = nil }
        try storage.recomputeDigest(of: partition)
        #expect(try storage.version(partition, lost) == nil)
        fixture.crash()
    }
}
