package import KVProtocols

/// A store that is measured: either a backend, or a baseline, which makes raw calls to a backend's underlying library.
///
/// `apply`, `prepareScans` and `close` are called by one thread at a time. Any thread may call `makeReader`.
package protocol BenchTarget: AnyObject, Sendable {
    /// Applies the batch, which is durable on return.
    func apply(_ batch: [StorageOperation]) throws(StorageError)

    /// Creates a reader for one thread. The reader must be released before `close`.
    func makeReader() throws(StorageError) -> any BenchReader

    /// Called before scans are measured, outside of the measured time.
    func prepareScans() throws(StorageError)

    /// Closes the store and leaves its data in the directory.
    func close() throws(StorageError)
}

/// A reader for one thread, so that a baseline can keep a transaction or a connection per thread.
package protocol BenchReader: AnyObject {
    /// Fetches a record in the way that an application would.
    /// - Returns: the length of the record's value; `nil` when there is no live record.
    func readValueLength(_ partition: PartitionID, _ key: Key) throws(StorageError) -> Int?

    /// Fetches a page of a scan.
    /// - Returns: the number of entries in the page.
    func scanEntryCount(_ request: ScanRequest) throws(StorageError) -> Int

    /// Returns the stored record, to verify the target's content. This call is never timed.
    func record(_ partition: PartitionID, _ key: Key) throws(StorageError) -> Record?
}

/// A named backend or baseline that can be measured.
package struct BenchContender: Sendable {
    /// A name that is unique within a benchmark, such as `lmdb` or `raw-lmdb`.
    package let name: String
    /// The name of the contender against which this contender's cost ratios are computed; `nil` for a baseline itself.
    package let baseline: String?
    /// A sentence for the report about the cost of a write and a read.
    package let summary: String
    /// Whether this is a backend, as opposed to a baseline.
    package let isBackend: Bool
    /// Opens the target in an empty directory with mode 0700, or in a directory that the target filled before.
    package let open: @Sendable (_ directory: String) throws(StorageError) -> any BenchTarget

    package init(
        name: String, baseline: String?, summary: String, isBackend: Bool = false,
        open: @escaping @Sendable (_ directory: String) throws(StorageError) -> any BenchTarget
    ) {
        self.name = name
        self.baseline = baseline
        self.summary = summary
        self.isBackend = isBackend
        self.open = open
    }

    /// Creates a contender that calls a backend as a node does: through `any StorageBackend`.
    package init(backend factory: BackendFactory, baseline: String?) {
        self.init(
            name: factory.type, baseline: baseline, summary: "the backend (\(factory.summary)); verifies every read",
            isBackend: true
        ) { directory throws(StorageError) in
            try BackendTarget(factory.open(BackendContext(path: directory, partitions: BenchKeys.partitionCount)))
        }
    }
}

/// The target for a backend from the registry.
final class BackendTarget: BenchTarget {
    private let backend: any StorageBackend

    init(_ backend: any StorageBackend) { self.backend = backend }

    func apply(_ batch: [StorageOperation]) throws(StorageError) { try backend.apply(batch) }
    func makeReader() throws(StorageError) -> any BenchReader { BackendReader(backend) }
    func prepareScans() throws(StorageError) {}
    func close() throws(StorageError) { try backend.close() }
}

private final class BackendReader: BenchReader {
    private let backend: any StorageBackend

    init(_ backend: any StorageBackend) { self.backend = backend }

    func readValueLength(_ partition: PartitionID, _ key: Key) throws(StorageError) -> Int? {
        try backend.read(partition, key)?.value?.count
    }

    func scanEntryCount(_ request: ScanRequest) throws(StorageError) -> Int { try backend.scan(request).entries.count }

    func record(_ partition: PartitionID, _ key: Key) throws(StorageError) -> Record? {
        try backend.read(partition, key)
    }
}
