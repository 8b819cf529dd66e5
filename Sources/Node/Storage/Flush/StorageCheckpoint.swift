import KVProtocols

/// Records in the backend's metadata how much of the journal the backend contains. It is written as the last operation
/// of every flush.
///
/// 33 bytes, little-endian: u8 format (1), u64 position up to which the backend has every entry of the journal, u64
/// data directory ID, u64 digest seed, u32 number of partitions, u32 reserved. `StoreOwnership` reads the directory ID
/// too.
struct StorageCheckpoint: Hashable, Sendable {
    /// The checkpoint's name in the node's metadata. Names that start with `reservedPrefix` belong to the storage
    /// layer.
    static let name = StoreOwnership.checkpointMetadataName
    static let reservedPrefix = "storage_"
    /// The names of the state and the digest in a partition's metadata.
    static let stateName = "state"
    static let digestName = "digest"
    private static let format: UInt8 = 1

    var position: UInt64
    var directoryID: UInt64
    var digestSeed: UInt64
    var partitionCount: Int

    var bytes: [UInt8] {
        var writer = ByteWriter()
        writer.writeInteger(StorageCheckpoint.format)
        for word in [position, directoryID, digestSeed] { writer.writeInteger(word) }
        writer.writeInteger(UInt32(partitionCount))
        writer.writeInteger(UInt32(0))
        return writer.bytes
    }

    init(position: UInt64, directoryID: UInt64, digestSeed: UInt64, partitionCount: Int) {
        self.position = position
        self.directoryID = directoryID
        self.digestSeed = digestSeed
        self.partitionCount = partitionCount
    }

    init?(_ bytes: UnsafeRawBufferPointer) {
        var reader = ByteReader(bytes)
        guard reader.readInteger(UInt8.self) == StorageCheckpoint.format,
            let position = reader.readInteger(UInt64.self),
            let directoryID = reader.readInteger(UInt64.self), let digestSeed = reader.readInteger(UInt64.self),
            let partitionCount = reader.readInteger(UInt32.self), reader.readInteger(UInt32.self) != nil, reader.isAtEnd
        else { return nil }
        self.init(
            position: position, directoryID: directoryID, digestSeed: digestSeed, partitionCount: Int(partitionCount))
    }
}

/// The encoding of a partition's digest in the backend's metadata: u8 format (1), u8 whether the digest matches the
/// records, and a u64 sum for each bucket of the digest. The highest version ever stored in the partition follows: u64
/// ballot counter, u32 ballot node, u64 sequence. Older builds omit the version.
///
/// The digest is marked as not matching while a flush writes the partition's records in several batches. A digest that
/// has this mark at startup is recomputed.
enum DigestCodec {
    private static let format: UInt8 = 1

    /// Encodes a digest. `nil` encodes the mark that the digest does not match the stored records.
    static func encode(_ digest: PartitionDigest?, highestVersion: Version? = nil) -> [UInt8] {
        let sums: [UInt64] = (digest ?? PartitionDigest()).buckets
        return FixedWriter.makeBytes(2 + 8 * sums.count + (highestVersion == nil ? 0 : 20)) { writer in
            writer.writeInteger(format)
            writer.writeInteger(UInt8(digest == nil ? 0 : 1))
            for sum in sums { writer.writeInteger(sum) }
            if let highestVersion {
                writer.writeInteger(highestVersion.ballot.counter)
                writer.writeInteger(highestVersion.ballot.node.rawValue)
                writer.writeInteger(highestVersion.sequence)
            }
        }
    }

    /// Decodes a digest. Returns `nil` for invalid bytes, and `.some(nil)` for a digest that is marked as not matching.
    static func decode(_ bytes: UnsafeRawBufferPointer) -> PartitionDigest?? {
        decodeAll(bytes)?.digest
    }

    /// Decodes the highest version ever stored in the partition. Returns `nil` if it is not recorded.
    static func decodeHighestVersion(_ bytes: UnsafeRawBufferPointer) -> Version? { decodeAll(bytes)?.highestVersion }

    private static func decodeAll(_ bytes: UnsafeRawBufferPointer) -> (
        digest: PartitionDigest?, highestVersion: Version?
    )? {
        var reader = ByteReader(bytes)
        guard reader.readInteger(UInt8.self) == format, let matches = reader.readInteger(UInt8.self) else { return nil }
        var sums: [UInt64] = []
        for _ in 0..<PartitionDigest.bucketCount {
            guard let sum = reader.readInteger(UInt64.self) else { return nil }
            sums.append(sum)
        }
        var highestVersion: Version?
        if !reader.isAtEnd {
            guard let counter = reader.readInteger(UInt64.self), let node = reader.readInteger(UInt32.self),
                let sequence = reader.readInteger(UInt64.self)
            else { return nil }
            highestVersion = Version(ballot: Ballot(counter: counter, node: NodeID(node)), sequence: sequence)
        }
        guard reader.isAtEnd, let digest = PartitionDigest(buckets: sums) else { return nil }
        return (matches == 1 ? digest : nil, highestVersion)
    }
}
