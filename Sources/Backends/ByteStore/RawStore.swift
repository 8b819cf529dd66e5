package import KVProtocols

/// The Swift equivalent of `kv_backend.h`: maps of plain bytes, one for each pair of space and partition. That header
/// specifies the contract. A C plugin and a `ByteStore` both take this form, so that one `RecordAdapter` serves both.
package protocol RawStore: AnyObject, Sendable {
    typealias Bytes = UnsafeRawBufferPointer

    /// - Parameter maximumBytes: how much of the value is needed; 0 for all of it.
    func read(_ place: RawMapID, _ key: Bytes, maximumBytes: Int, found: (Bytes) -> Void) throws(StorageError)
    /// - Parameter visit: returns whether to continue.
    func scan(_ range: RawRange, visit: (_ key: Bytes, _ value: Bytes) -> Bool) throws(StorageError)
    func apply(_ batch: [RawOperation]) throws(StorageError)
    /// The caller fills in `bytesFree`.
    func statistics() throws(StorageError) -> BackendStatistics
    func close() throws(StorageError)
    func destroy() throws(StorageError)
}

/// Identifies one of a store's maps.
package struct RawMapID: Hashable, Sendable {
    /// The partition of the node's own metadata.
    package static let node = UInt32.max

    package let isMetadata: Bool
    package let partition: UInt32

    package init(isMetadata: Bool, partition: UInt32) {
        self.isMetadata = isMetadata
        self.partition = partition
    }

    init(records partition: PartitionID) { self.init(isMetadata: false, partition: UInt32(partition.rawValue)) }

    init(_ scope: MetadataScope) {
        switch scope {
        case .node: self.init(isMetadata: true, partition: Self.node)
        case .partition(let partition): self.init(isMetadata: true, partition: UInt32(partition.rawValue))
        }
    }
}

/// The records of a partition that follow `after` and start with `prefix`. Either may be empty.
package struct RawRange {
    package let partition: UInt32
    package let after: UnsafeRawBufferPointer
    package let prefix: UnsafeRawBufferPointer
    /// How much of each value is needed; 0 for all of it.
    package let maximumBytes: Int

    package init(partition: UInt32, after: UnsafeRawBufferPointer, prefix: UnsafeRawBufferPointer, maximumBytes: Int) {
        self.partition = partition
        self.after = after
        self.prefix = prefix
        self.maximumBytes = maximumBytes
    }
}

package enum RawOperation {
    /// A `nil` value deletes the key.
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
