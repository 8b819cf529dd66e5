import Foundation
import KVMemoryBackend
import KVProtocols
import KVStorage
import Testing

@testable import KVNode

/// The cluster map as a node stores it.
@Suite struct SavedMapTests {
    @Test(arguments: [1, 64, 16_384]) func `a map of any size can be saved, replaced and deleted`(partitions: Int)
        throws
    {
        let directory = FileManager.default.temporaryDirectory.appending(path: "kv-map-\(UUID().uuidString)")
        try FileManager.default.createDirectory(
            at: directory, withIntermediateDirectories: true, attributes: [.posixPermissions: 0o700])
        defer { try? FileManager.default.removeItem(at: directory) }
        let backend = try MemoryBackend.factory.open(
            BackendContext(path: directory.path, partitions: partitions, options: ["allow_volatile": .boolean(true)]))
        let storage = try NodeStorage(
            directory: DataDirectory(path: directory.path, backendType: "memory"), backend: backend,
            partitions: partitions,
            settings: NodeStorage.Settings(seed: 1), notify: { _ in })
        #expect(try storage.savedMap(partitions: partitions) == nil)
        for epoch in 1...3 as ClosedRange<UInt64> {
            let map = Self.map(partitions, epoch: epoch)
            try storage.saveMap(map)
            #expect(try storage.savedMap(partitions: partitions) == map)
        }
        #expect(throws: StorageError.self) { try storage.savedMap(partitions: partitions + 1) }
        storage.deleteMap()
        #expect(try storage.savedMap(partitions: partitions) == nil)
        // The backend accepts the whole map, because no value exceeds the size that a backend must support.
        try storage.saveMap(Self.map(partitions, epoch: 4))
        try storage.stop()
    }

    private static func map(_ partitions: Int, epoch: UInt64) -> ClusterMap {
        let nodes = (1...4 as ClosedRange<UInt32>).map { number in
            NodeInfo(
                id: NodeID(number), name: "worker\(number)", address: "127.0.0.1:800\(number)",
                peerAddress: "127.0.0.1:900\(number)", incarnation: UInt64.max - UInt64(number), boot: 1)
        }
        let membership = Membership(initial: [NodeID(1), NodeID(2), NodeID(3)])
        return ClusterMap(
            cluster: 42, name: "test", epoch: epoch, policy: .standard, nodes: nodes,
            partitions: [Membership](repeating: membership, count: partitions))
    }
}
