package import KVProtocols

/// A set of maps from byte keys to byte values, with one map for each pair of key space (records or metadata) and
/// partition. This is the Swift equivalent of `kv_backend.h`, which specifies the contract. C plugins and each
/// `ByteStore` are wrapped in this protocol, so that one `RecordAdapter` serves both.
package protocol RawStore: AnyObject, Sendable {
    typealias Bytes = UnsafeRawBufferPointer

    /// Calls `found` with the key's value, if the key exists.
    /// - Parameter neededBytes: how many leading bytes of the value are needed; 0 for all. The store may return more.
    func read(_ mapID: RawMapID, _ key: Bytes, neededBytes: Int, found: (Bytes) -> Void) throws(StorageError)
    /// Calls `visit` for each record in the range, in ascending key order.
    /// - Parameter visit: returns whether to continue.
    func scan(_ range: RawRange, visit: (_ key: Bytes, _ value: Bytes) -> Bool) throws(StorageError)
    func apply(_ batch: [RawOperation]) throws(StorageError)
    /// Returns the store's statistics, except for `bytesFree`, which the caller fills in.
    func statistics() throws(StorageError) -> BackendStatistics
    func close() throws(StorageError)
    /// Closes the store and deletes its data.
    func destroy() throws(StorageError)
}

/// Identifies one of a store's maps.
package struct RawMapID: Hashable, Sendable {
    /// The partition number under which node-wide metadata is stored.
    package static let nodePartition = UInt32.max

    package let isMetadata: Bool
    package let partition: UInt32

    package init(isMetadata: Bool, partition: UInt32) {
        self.isMetadata = isMetadata
        self.partition = partition
    }

    init(records partition: PartitionID) { self.init(isMetadata: false, partition: UInt32(partition.rawValue)) }

    init(_ scope: MetadataScope) {
        switch scope {
        case .node: self.init(isMetadata: true, partition: Self.nodePartition)
        case .partition(let partition): self.init(isMetadata: true, partition: UInt32(partition.rawValue))
        }
    }
}

/// The records of a partition whose keys sort after `after` and start with `prefix`. An empty `after` or `prefix`
/// excludes no keys.
package struct RawRange {
    package let partition: UInt32
    package let after: UnsafeRawBufferPointer
    package let prefix: UnsafeRawBufferPointer
    /// How many leading bytes of each value are needed; 0 for all. The store may return more.
    package let neededBytes: Int

    package init(partition: UInt32, after: UnsafeRawBufferPointer, prefix: UnsafeRawBufferPointer, neededBytes: Int) {
        self.partition = partition
        self.after = after
        self.prefix = prefix
        self.neededBytes = neededBytes
    }
}

package enum RawOperation {
    /// Stores a value, or deletes the key if the value is `nil`.
    case write(RawMapID, key: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer?)
    /// Deletes the partition's records and metadata.
    case wipe(partition: UInt32)
}

extension [UInt8] {
    /// Like `withUnsafeBytes`, but propagates the typed error.
    @inline(__always)
    func withBorrowedBytes(_ body: (UnsafeRawBufferPointer) throws(StorageError) -> Void) throws(StorageError) {
        try withUnsafeBufferPointer { bytes throws(StorageError) in try body(UnsafeRawBufferPointer(bytes)) }
    }
}
