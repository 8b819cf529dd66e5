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

    @Test(arguments: [([], StorageError.Code.io), (["a"], .damaged), (["b"], .damaged)])
    func `a scan that makes no progress fails instead of looping`(keys: [String], code: StorageError.Code) throws {
        let page = ScanPage(entries: try keys.map { .init(key: try key($0), record: nil) }, isLast: false)
        var request = ScanRequest(partition: PartitionID(0), limit: 10)
        request.after = try key("b")
        guard case .failure(let error) = BackendRead.page(request).run(on: StuckBackend(page: page)) else {
            throw StorageError(.io, "the scan succeeded")
        }
        #expect(error.code == code)
    }
}

/// Returns the same page for every scan.
private final class StuckBackend: StorageBackend {
    let page: ScanPage
    let capabilities = FakeBackend().capabilities

    init(page: ScanPage) { self.page = page }

    func read(_ partition: PartitionID, _ key: Key) -> Record? { nil }
    func scan(_ request: ScanRequest) -> ScanPage { page }
    func apply(_ batch: [StorageOperation]) {}
    func metadata(_ scope: MetadataScope, _ name: String) -> [UInt8]? { nil }
    func statistics() throws(StorageError) -> BackendStatistics { throw StorageError(.unsupported, "no statistics") }
    func close() {}
    func destroy() {}
}
