import KVProtocols
import KVTestSupport
import Testing
@testable import KVSimulatedStorage
@testable import KVStorage

@Suite struct UnappliedWritesTests {
    private static let large = Reserves.defaultUnitBytes
    private let first = PartitionID(0)
    private let second = PartitionID(1)
    private let fixture: StorageFixture
    private let place: TestDirectory

    init() throws {
        place = try TestDirectory(isCreated: false)
        fixture = try StorageFixture(place, backend: FakeBackend())
    }

    private func write(_ sequence: UInt64, bytes: Int, leader: UInt32 = 1) throws -> KeyRecord {
        let key = try Key("k\(sequence)")
        let version = Version(ballot: Ballot(counter: 1, node: NodeID(leader)), sequence: sequence)
        let value = [UInt8](repeating: 1, count: bytes)
        return KeyRecord(key: key, record: Record(key: key, version: version, value: value, expiresAt: 0))
    }

    private func save(_ writes: [KeyRecord], in partition: PartitionID) {
        let version = Version(ballot: writes[0].record.version.ballot, sequence: 100)
        fixture.storage.save(partition, Register(version: version, entries: [.init(expected: [], writes: writes)]))
    }

    private func put(_ write: KeyRecord) { fixture.storage.put(first, write.key, write.record, replacing: nil) }

    private var total: Int { fixture.storage.unappliedWrites.bytes { _, _ in true } }

    @Test func `a transaction's value counts as unapplied until it is stored, even if it is listed again`() throws {
        let (early, late) = (try write(1, bytes: Self.large), try write(2, bytes: 10))
        save([early, late], in: first)
        #expect(total == Self.large + 10)
        put(late)
        save([early, late], in: first)
        #expect(total == Self.large && fixture.storage.unappliedWrites.contains(early.record.version, in: first))
        put(early)
        save([early, late], in: first)
        #expect(total == 0 && !fixture.storage.unappliedWrites.contains(early.record.version, in: first))
    }

    @Test func `the next transaction record or a wipe clears the unapplied writes`() throws {
        save([try write(1, bytes: Self.large)], in: first)
        save([try write(1, bytes: 2 * Self.large, leader: 2)], in: second)
        #expect(fixture.storage.unappliedWrites.bytes { $1 == NodeID(2) } == 2 * Self.large)
        save([try write(2, bytes: 10)], in: first)
        #expect(total == 2 * Self.large)
        fixture.storage.wipe(second)
        #expect(total == 0)
    }
}
