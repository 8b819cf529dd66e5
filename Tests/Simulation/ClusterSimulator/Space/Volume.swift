import KVProtocols

@testable import KVSimulatedStorage

/// The space that a drive's backend and other processes use. They share the capacity with the node's own files.
struct Volume {
    /// A batch writes new pages before it frees the old ones, so even a delete needs this much for a moment.
    private static let bytesPerOperation = 16

    var capacity: Int
    let keepsPages: Bool
    var foreignBytes = 0
    private(set) var fileBytes = 0
    private(set) var liveBytes = 0

    init(capacity: Int, keepsPages: Bool) {
        self.capacity = capacity
        self.keepsPages = keepsPages
    }

    var reusableBytes: Int { fileBytes - liveBytes }

    func holds(_ batch: [StorageOperation], freeBytes: Int) -> Bool {
        var bytes = batch.count * Self.bytesPerOperation
        for case .put(_, _, let record) in batch { bytes += record.value?.count ?? 0 }
        for case .metadata(_, _, let value?) in batch { bytes += value.count }
        return bytes <= freeBytes + reusableBytes
    }

    mutating func measure(_ content: FakeBackend.Content) {
        let values = content.records.values.lazy.flatMap(\.values).map { $0.value?.count ?? 0 }
        let metadata = content.metadata.values.lazy.flatMap(\.values).map(\.count)
        liveBytes = (Array(values) + metadata).reduce(0) { $0 + $1 + Self.bytesPerOperation }
        fileBytes = keepsPages ? max(fileBytes, liveBytes) : liveBytes
    }
}
