import Foundation
import KVMemoryBackend
import KVProtocols
import KVStorage
import Testing

@testable import KVNode

@Suite struct SystemImageTests {
    private let key = SystemImage.keys[0]

    private func withStorage(_ body: (NodeStorage) throws -> Void) throws {
        let directory = FileManager.default.temporaryDirectory.appending(path: "kv-system-\(UUID().uuidString)")
        try FileManager.default.createDirectory(
            at: directory, withIntermediateDirectories: true, attributes: [.posixPermissions: 0o700])
        defer { try? FileManager.default.removeItem(at: directory) }
        let backend = try MemoryBackend.factory.open(
            BackendContext(path: directory.path, partitions: 1, options: ["allow_volatile": .boolean(true)]))
        let storage = try NodeStorage(
            directory: DataDirectory(path: directory.path, backendType: "memory"), backend: backend, partitions: 1,
            settings: NodeStorage.Settings(seed: 1), notify: { _ in })
        try body(storage)
        try storage.stop()
    }

    private func record(bytes: Int) -> Record {
        Record(
            key: key, version: Version(ballot: .zero, sequence: UInt64(bytes)), value: Array(repeating: 7, count: bytes)
        )
    }

    @Test func recordsOfAnySizeAreReplacedAndWiped() throws {
        try withStorage { storage in
            var image = SystemImage()
            for bytes in [0, 3 << 20, 5] {
                image.put(key, record(bytes: bytes), in: storage)
                #expect(try SystemImage(from: storage, isExpected: true).records == [key: record(bytes: bytes)])
            }
            #expect(try storage.nodeMetadata("system_0_1_5") == nil)
            let state = PartitionState(membership: Membership(initial: [NodeID(1)]), promised: .zero, purgeEpoch: 0)
            image.wipe(keeping: state, in: storage)
            let wiped = try SystemImage(from: storage, isExpected: true)
            #expect(wiped.records.isEmpty && wiped.state == state)
        }
    }

    @Test(arguments: ["system", "system_0_0_0"], [false, true])
    func lostOrChangedMetadataIsDetected(name: String, isLost: Bool) throws {
        try withStorage { storage in
            var image = SystemImage()
            image.put(key, record(bytes: 100), in: storage)
            var bytes = try #require(try storage.nodeMetadata(name))
            bytes[30] ^= 1
            storage.saveNodeMetadata(name, isLost ? nil : bytes)
            let error = #expect(throws: StorageError.self) { try SystemImage(from: storage, isExpected: true) }
            #expect(error?.code == .damaged)
        }
    }
}
