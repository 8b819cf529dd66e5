/// A storage engine for one node (or for the controller's state).
///
/// Plain, synchronous, blocking code.
///
/// **Threads:** `apply`, `close` and `destroy` are called by one thread at a time, never concurrently with each other.
/// `read`, `version`, `scan`, `metadata` and `statistics` are called from any thread, also while `apply` runs, and see
/// the state before or after that batch, per key never a mix. They don't wait for the disk while `apply` does.
///
/// **Durability:** when `apply` returns, its batch is on the disk (an fsync reached it). After a crash a prefix of the
/// last batch is present, or all or nothing of it where `capabilities.atomicBatches` is set; every earlier batch is
/// present. All that an open engine returns is on the disk, too, even data of a process that ended before its sync,
/// because callers discard their own copy of it.
///
/// **Poison:** after a failed fsync or commit every call but `close` throws `.poisoned` until the folder is opened
/// again.
///
/// **Damage:** a record whose checksum does not match its key and content is never returned; the call throws
/// `.damaged`.
///
/// **Keys:** a key is always passed with the partition of its slot.
///
/// Implementations must pass the suite in `KVConformance`.
public protocol StorageBackend: AnyObject, Sendable {
    /// The engine's abilities, constant over its life. O(1).
    var capabilities: BackendCapabilities { get }

    /// The newest applied record of `key`, tombstones included; `nil` when there is none. Cost: one point look-up.
    /// - Throws: `.damaged` when the stored bytes fail verification, `.io`, `.poisoned`, `.closed`.
    func read(_ partition: PartitionID, _ key: Key) throws(StorageError) -> Record?

    /// The version of the record that `read` would return, without its value. Only the header is checked: a damaged
    /// value may go unnoticed here. Default: `read`.
    func version(_ partition: PartitionID, _ key: Key) throws(StorageError) -> Version?

    /// Up to `request.limit` entries in ascending order of key bytes. Cost: O(limit) where
    /// `capabilities.orderedScan` is set, otherwise up to O(keys of the partition).
    /// A damaged record appears as an entry without a record; the scan goes on.
    func scan(_ request: ScanRequest) throws(StorageError) -> ScanPage

    /// Applies the operations in order and returns once they are durable. A later operation on a key replaces an
    /// earlier one; versions are not compared. Callers pass batches of 1 to about 100,000 operations, sorted by
    /// partition and key between two wipes where they can.
    /// - Throws: `.full` when the disk is full: a prefix of the operations was applied (all or none of them with
    ///   `atomicBatches`), and the backend goes on working. `.poisoned` after a failed commit or fsync: the outcome is
    ///   unknown until the folder is reopened. `StorageError.unavailable` if nothing was applied, for a retry.
    func apply(_ batch: [StorageOperation]) throws(StorageError)

    /// A small named value of the node or of a partition; `nil` when absent. Cost: one point look-up.
    func metadata(_ scope: MetadataScope, _ name: String) throws(StorageError) -> [UInt8]?

    /// Figures for people and for metrics. They may be estimates where exact ones need a scan, and must be cheap enough
    /// to read every second.
    func statistics() throws(StorageError) -> BackendStatistics

    /// Releases every resource. The data stays. Afterwards every call throws `.closed`; closing twice is harmless.
    func close() throws(StorageError)

    /// Closes and deletes everything that this backend stored in its folder, and nothing else.
    func destroy() throws(StorageError)
}

extension StorageBackend {
    public func version(_ partition: PartitionID, _ key: Key) throws(StorageError) -> Version? {
        try read(partition, key)?.version
    }
}

/// One change of a batch.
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
    /// Only keys greater than this one.
    public var after: Key?
    /// Only keys that start with these bytes; empty means all.
    public var prefix: [UInt8]
    /// At least 1. A page may hold fewer entries than that although more follow, but only the last may be empty.
    public var limit: Int
    /// Whether entries carry values. Without, `record.value` of a live record is an empty array, and only the
    /// header was verified.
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
    /// `true` when no key of the request follows the last entry.
    public var isLast: Bool

    public init(entries: [Entry], isLast: Bool) {
        self.entries = entries
        self.isLast = isLast
    }
}

/// The abilities of an engine, on which tests of the conformance suite and decisions of the node depend.
public struct BackendCapabilities: Hashable, Sendable {
    /// After a crash a batch is present as a whole or not at all.
    public var atomicBatches: Bool
    /// Whether data survives the process. Only the memory backend's doesn't; a replicated node refuses such an engine
    /// unless configured to accept it.
    public var durable: Bool
    /// `scan` costs O(limit), not O(keys).
    public var orderedScan: Bool
    /// The longest value in bytes: at least 1 MiB. The node splits longer values into several records.
    public var maximumValueLength: Int
    /// The backend checksums several records together, so corruption of one can make its neighbors and scans across
    /// them throw `.damaged`. It must still never return a wrong record or report a stored one as absent.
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

/// Figures of an engine.
public struct BackendStatistics: Hashable, Sendable {
    /// Records, tombstones included.
    public var keys: UInt64
    /// `keys` is exact and maintained apart from the index, so that a difference between them reveals corruption.
    package var isKeyCountExact = false
    public var bytesOnDisk: UInt64
    /// Free space on the disk under the folder.
    public var bytesFree: UInt64
    /// The part of `bytesOnDisk` that the engine can overwrite without growing its files.
    public var bytesReusable: UInt64
    /// Engine-specific figures; names are `a-z0-9_` and become part of metric names.
    public var details: [(name: String, value: UInt64)]
    /// A sentence for the node's status that says what keeps the engine from working properly and what a person can do
    /// about it; empty when there is nothing.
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
