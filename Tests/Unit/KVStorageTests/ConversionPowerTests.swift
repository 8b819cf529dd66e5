import KVProtocols
import Synchronization
import Testing

@testable import KVSimulatedStorage
@testable import KVStorage

/// Cuts the power while a conversion switches directories. The backends' data is durable immediately. The journal, the
/// markers and the notes are only as durable as the conversion made them.
@Suite struct ConversionPowerTests {
    private struct Content: Equatable {
        var identity: UInt64
        var position: UInt64
        var note: [UInt8]?
        var digests: [PartitionDigest] = []
        var records: [Key: Record] = [:]
    }

    private static let partitions = StorageFixture.partitions

    private func withStorage<Result>(
        _ path: String, _ type: String, _ backend: FakeBackend, _ disk: SimulatedDisk, newIdentity: UInt64? = nil,
        _ body: (NodeStorage, DataDirectory) throws -> Result
    ) throws -> Result {
        let directory = try DataDirectory(path: path, backendType: type, disk: disk, newIdentity: newIdentity)
        let storage = try NodeStorage(
            directory: directory, backend: backend, partitions: Self.partitions, settings: StorageFixture.small,
            driver: .threads, notify: { _ in })
        let result = Swift.Result { try body(storage, directory) }
        try storage.stop()
        return try result.get()
    }

    private func fill(_ stored: FakeBackendContent, _ disk: SimulatedDisk) throws {
        try withStorage("/old", "old", stored.backend, disk, newIdentity: 7) { storage, _ in
            for number in 0..<20 {
                let key = try key("key/\(number)")
                let value = number % 7 == 0 ? nil : "value \(number)"
                try storage.write(key.partition(of: Self.partitions), key, UInt64(number + 1), value)
            }
            storage.saveNodeMetadata("note", Array("who I am".utf8))
            storage.commit()
        }
    }

    /// Leaves the disk and the backend unchanged.
    private func content(_ path: String, _ type: String, _ stored: FakeBackendContent, _ image: DiskImage) throws
        -> Content
    {
        try withStorage(path, type, stored.backend.reopened(), SimulatedDisk(image)) { storage, directory in
            var content = Content(
                identity: directory.identity, position: storage.durablePosition, note: try storage.nodeMetadata("note"))
            for index in 0..<Self.partitions {
                let partition = PartitionID(UInt16(index))
                content.digests.append(storage.digest(of: partition))
                content.records.merge(try storage.everything(partition)) { $1 }
            }
            return content
        }
    }

    @Test func `a conversion's target directory opens with all its data after any power cut`() throws {
        let (old, new) = (FakeBackendContent(), FakeBackendContent())
        let disk = SimulatedDisk()
        try fill(old, disk)
        let start = disk.state.withLock { $0.image }
        let before = try content("/old", "old", old, start)
        #expect(before.records.count == 20)

        let marker = "/new/.kv/\(DataDirectory.backendMarkerName)"
        let moments = Mutex<[DiskImage]>([])
        let watched = SimulatedDisk(start) { image in
            if image.names[marker] != nil { moments.withLock { $0.append(image) } }
        }
        let summary = try StorageConversion(
            from: StorageConversion.Place(path: "/old", type: "old") { _ throws(StorageError) in old.open() },
            to: StorageConversion.Place(path: "/new", type: "new") { _ throws(StorageError) in new.open() },
            partitions: Self.partitions, disk: watched, limits: FlushJob.Limits(operations: 6, bytes: 8 << 10)
        ).run(nodeMetadataNames: { _ in ["note"] }, report: { _ in })
        #expect(summary.records == 20)

        var randomness = Randomness(1)
        var opened = 0
        for image in moments.withLock({ $0 }).flatMap({ $0.crashes(drawn: 8, &randomness) })
        where image.names[marker] != nil {
            #expect(try content("/new", "new", new, image) == before)
            opened += 1
        }
        #expect(opened > 4)
    }
}
