/// Stores the records of one node, or the controller's state. All calls are synchronous and may block.
///
/// **Threads:** `apply`, `close` and `destroy` are called by one thread at a time, never concurrently with each other.
/// `read`, `version`, `scan`, `metadata` and `statistics` may be called from any thread, even while `apply` runs. For
/// each key, they see the state before or after that batch, never a mix. They must not wait for a concurrent `apply` to
/// reach the disk.
///
/// **Durability:** When `apply` returns, its batch has been synced to disk. A crash leaves all earlier batches and a
/// prefix of the last batch. With `capabilities.atomicBatches`, the last batch is present entirely or not at all.
/// Everything that an open backend returns must also be on disk, because callers discard their own copy of data that
/// they can read back. This also applies to data that an earlier process wrote but did not sync before it exited.
///
/// **Poisoning:** After a failed fsync or commit, every call except `close` throws `.poisoned` until the data directory
/// is reopened.
///
/// **Corruption:** A record whose checksum does not match its key and content is never returned. The call throws
/// `.damaged` instead.
///
/// **Keys:** A key is always passed with the partition that contains its slot.
///
/// Implementations must pass the suite in `KVConformance`.
public protocol StorageBackend: AnyObject, Sendable {
    /// The backend's capabilities, which are constant for its lifetime. O(1).
    var capabilities: BackendCapabilities { get }

    /// Returns the most recently applied record of `key`, which may be a tombstone, or `nil` if there is none. Cost:
    /// one point lookup.
    /// - Throws: `.damaged` if the stored bytes fail verification; also `.io`, `.poisoned` or `.closed`.
    func read(_ partition: PartitionID, _ key: Key) throws(StorageError) -> Record?

    /// Returns the version of the record that `read` would return, without its value. Only the header is checked, so a
    /// corrupt value may go undetected. The default implementation calls `read`.
    func version(_ partition: PartitionID, _ key: Key) throws(StorageError) -> Version?

    /// Returns up to `request.limit` entries in ascending byte order of their keys. A corrupt record appears as an
    /// entry without a record, and the scan continues. Cost: O(limit) if `capabilities.orderedScan` is set, and
    /// otherwise up to O(keys in the partition).
    func scan(_ request: ScanRequest) throws(StorageError) -> ScanPage

    /// Applies the operations in order, and returns once they are durable. A later operation on a key replaces an
    /// earlier one; versions are not compared. Callers pass batches of 1 to about 20,000 operations, or up to about
    /// 160,000 while the backend lags far behind the writes. Where possible, callers sort the operations by partition
    /// and key, but they move no operation across a `wipe`.
    /// - Throws:
    ///   - `.full` if the disk is full. A prefix of the operations was applied (all or none with `atomicBatches`), and
    ///     the backend remains usable.
    ///   - `.poisoned` after a failed commit or fsync. The outcome is unknown until the data directory is reopened.
    ///   - `StorageError.unavailable` if nothing was applied and the batch should be retried.
    func apply(_ batch: [StorageOperation]) throws(StorageError)

    /// Returns a small named value that belongs to the node or to a partition, or `nil` if it is absent. Cost: one
    /// point lookup.
    func metadata(_ scope: MetadataScope, _ name: String) throws(StorageError) -> [UInt8]?

    /// Returns statistics for status reports and metrics. They must be cheap enough to read every second, and may be
    /// estimates if exact values would need a scan.
    func statistics() throws(StorageError) -> BackendStatistics

    /// Releases all resources, and keeps the data. Later calls throw `.closed`, but closing twice is harmless.
    func close() throws(StorageError)

    /// Closes the backend, and deletes everything that it stored in its directory, but nothing else.
    func destroy() throws(StorageError)
}

extension StorageBackend {
    public func version(_ partition: PartitionID, _ key: Key) throws(StorageError) -> Version? {
        try read(partition, key)?.version
    }
}

/// One operation in a batch.
public enum StorageOperation: Hashable, Sendable {
    /// Stores the record, replacing any previous one.
    case put(PartitionID, Key, Record)
    /// Removes the key entirely; has no effect when it is absent.
    case purge(PartitionID, Key)
    /// Stores the named value, or removes it when `nil`. At most 1 MiB; names are 1 to 64 bytes of `a-z0-9_`.
    case metadata(MetadataScope, String, [UInt8]?)
    /// Removes every key and all metadata of the partition.
    case wipe(PartitionID)
}

/// The owner of a metadata value.
public enum MetadataScope: Hashable, Sendable {
    case node
    case partition(PartitionID)
}

/// The range and form of a scan.
public struct ScanRequest: Hashable, Sendable {
    public var partition: PartitionID
    /// If set, the scan returns only keys greater than this one.
    public var after: Key?
    /// The scan returns only keys that start with these bytes. An empty prefix matches all keys.
    public var prefix: [UInt8]
    /// The maximum number of entries in a page, at least 1. A page may have fewer entries even if more follow, but only
    /// the last page may be empty.
    public var limit: Int
    /// Whether entries include their values. If `false`, `record.value` of a live record is an empty array, and only
    /// the header is verified.
    public var values: Bool

    public init(partition: PartitionID, after: Key? = nil, prefix: [UInt8] = [], limit: Int, values: Bool = true) {
        self.partition = partition
        self.after = after
        self.prefix = prefix
        self.limit = limit
        self.values = values
    }
}

/// One page of a scan.
public struct ScanPage: Hashable, Sendable {
    public struct Entry: Hashable, Sendable {
        public var key: Key
        /// `nil` when the stored bytes failed verification.
        public var record: Record?

        public init(key: Key, record: Record?) {
            self.key = key
            self.record = record
        }
    }

    public var entries: [Entry]
    /// `true` if no more keys match the request after the last entry.
    public var isLast: Bool

    public init(entries: [Entry], isLast: Bool) {
        self.entries = entries
        self.isLast = isLast
    }
}

/// The guarantees and limits of a backend. The node and the conformance suite adapt their behaviour to them.
public struct BackendCapabilities: Hashable, Sendable {
    /// Whether, after a crash, a batch is either entirely present or entirely absent.
    public var atomicBatches: Bool
    /// Whether data survives the process's exit. Only the memory backend is not durable. A replicated node rejects a
    /// non-durable backend unless the node's configuration allows it.
    public var durable: Bool
    /// Whether `scan` costs O(limit) instead of O(keys).
    public var orderedScan: Bool
    /// The maximum value length in bytes, at least 1 MiB. The node splits longer values into several records.
    public var maximumValueLength: Int
    /// Whether the backend checksums several records together. If so, one corrupt record can make reads of its
    /// neighbors, and scans across them, throw `.damaged`. The backend must still never return a wrong record or report
    /// a stored record as absent.
    public var blockChecksums = false

    public init(
        atomicBatches: Bool, durable: Bool, orderedScan: Bool,
        maximumValueLength: Int = 64 << 20
    ) {
        self.atomicBatches = atomicBatches
        self.durable = durable
        self.orderedScan = orderedScan
        self.maximumValueLength = maximumValueLength
    }
}

/// A backend's size and health statistics.
public struct BackendStatistics: Hashable, Sendable {
    /// The number of records, including tombstones.
    public var keys: UInt64
    /// Whether `keys` is exact and maintained separately from the index, so that a full scan that finds a different
    /// number of records reveals corruption.
    package var isKeyCountExact = false
    public var bytesOnDisk: UInt64
    /// The free space on the data directory's disk.
    public var bytesFree: UInt64
    /// The part of `bytesOnDisk` that the backend can overwrite without growing its files.
    public var bytesReusable: UInt64
    /// Backend-specific statistics. Their names consist of `a-z0-9_`, and become part of metric names.
    public var details: [(name: String, value: UInt64)]
    /// A sentence for the node's status that describes a problem with the backend and how an operator can fix it. Empty
    /// if there is no problem.
    public var notice: String

    public init(
        keys: UInt64, bytesOnDisk: UInt64, bytesFree: UInt64, details: [(name: String, value: UInt64)] = [],
        bytesReusable: UInt64 = 0, notice: String = ""
    ) {
        self.keys = keys
        self.bytesOnDisk = bytesOnDisk
        self.bytesFree = bytesFree
        self.details = details
        self.bytesReusable = bytesReusable
        self.notice = notice
    }

    public static func == (left: BackendStatistics, right: BackendStatistics) -> Bool {
        left.keys == right.keys && left.bytesOnDisk == right.bytesOnDisk && left.bytesFree == right.bytesFree
            && left.bytesReusable == right.bytesReusable && left.notice == right.notice
            && left.details.elementsEqual(right.details) { $0.name == $1.name && $0.value == $1.value }
    }

    public func hash(into hasher: inout Hasher) {
        hasher.combine(keys)
        hasher.combine(bytesOnDisk)
        hasher.combine(bytesFree)
    }
}
