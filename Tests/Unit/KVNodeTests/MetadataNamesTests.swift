import Foundation
import KVFileBackend
import KVProtocols
import KVReplication
import KVTestSupport
import Synchronization
import Testing

@testable import KVNode
@testable import KVStorage

/// A backend cannot list its metadata, so a conversion drops every name that the node does not declare.
@Suite struct MetadataNamesTests {
    private final class Recorder: StorageBackend {
        let backend: any StorageBackend
        let names = Mutex<Set<String>>([])

        init(_ backend: any StorageBackend) { self.backend = backend }

        func apply(_ batch: [StorageOperation]) throws(StorageError) {
            try backend.apply(batch)
            for case .metadata(.node, let name, let bytes) in batch {
                names.withLock { $0 = bytes == nil ? $0.subtracting([name]) : $0.union([name]) }
            }
        }

        var capabilities: BackendCapabilities { backend.capabilities }
        func read(_ partition: PartitionID, _ key: Key) throws(StorageError) -> Record? {
            try backend.read(partition, key)
        }
        func scan(_ request: ScanRequest) throws(StorageError) -> ScanPage { try backend.scan(request) }
        func metadata(_ scope: MetadataScope, _ name: String) throws(StorageError) -> [UInt8]? {
            try backend.metadata(scope, name)
        }
        func statistics() throws(StorageError) -> BackendStatistics { try backend.statistics() }
        func close() throws(StorageError) { try backend.close() }
        func destroy() throws(StorageError) { try backend.destroy() }
    }

    @Test func `a node declares all the metadata that it writes, including a quarantine`() async throws {
        let cluster = try TestCluster(nodes: 1)
        var recorder: Recorder?
        let member = try cluster.start(0) { backend in
            let made = Recorder(backend)
            recorder = made
            return made
        }
        try await cluster.settle([member])
        _ = await member.node.core.perform { $0.replicas.step(PartitionID(3), .corrupt) }
        try await cluster.stop(member)
        let path = cluster.directory.appending(path: member.name).path
        let backend = try FileBackend.factory.open(BackendContext(path: path, partitions: TestCluster.partitions))
        let declared = try Node.metadataNames(in: backend) + [StorageManifest.name, StorageCheckpoint.name]
        try backend.close()
        let written = try #require(recorder).names.withLock { $0 }
        #expect(written.contains("quarantine_3"))
        #expect(written.subtracting(declared) == [])
        try await cluster.end([])
    }
}
