import KVProtocols
import Testing

@testable import KVSimulatedStorage
@testable import KVStorage

@Suite struct BackendReadTests {
    @Test(arguments: [2, 8, 10, 11]) func aPrefetchedScanJoinsShortPages(limit: Int) throws {
        let (backend, partition) = (FakeBackend(pageLimit: 3), PartitionID(0))
        let keys = try (0..<10).map { try key("k\($0)") }
        try backend.apply(keys.map { .put(partition, $0, record($0, 1, "v")) })
        let response = BackendRead.page(ScanRequest(partition: partition, limit: limit, values: false)).run(on: backend)
        guard case .page(let page) = response else { throw StorageError(.io, "unexpected response: \(response)") }
        #expect(page.entries.map(\.key) == Array(keys.prefix(limit)))
        #expect(page.resumeAfter == (limit < 10 ? keys[limit - 1] : nil))
    }
}
