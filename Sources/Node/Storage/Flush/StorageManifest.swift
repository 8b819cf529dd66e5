import KVProtocols

/// Checksums of every partition as of one journal position, stored in the backend before each flush changes anything.
///
/// A crash during a flush leaves digests that don't match their records. Recomputing those digests would erase the
/// evidence of any record that the backend lost earlier, so a recomputed digest has to match the manifest. The manifest
/// also reveals partition metadata that is missing or was reverted. It is written from cluster level 8 on.
///
/// The encoding is little-endian: u8 format (1), u64 position, u64 digest seed; then for each partition that is not
/// empty: u16 partition, u64 sum of the digest's buckets, u32 checksum of the state, u32 checksum of the transaction
/// record's version.
struct StorageManifest: Sendable {
    static let name = "storage_manifest"
    private static let format: UInt8 = 1

    /// The checksums of one partition: of its records (the digest), its replication state and its transaction record
    /// (the register). A checksum is 0 if the partition has no state or no transaction record.
    struct Entry: Hashable, Sendable {
        var digestSum: UInt64 = 0
        var stateChecksum: UInt32 = 0
        var registerChecksum: UInt32 = 0

        /// The value of `registerChecksum` for a transaction record that could not be read. It cannot be mistaken for
        /// the checksum of a version, which is always odd.
        static let unreadableRegisterChecksum: UInt32 = 2
    }

    private(set) var position: UInt64 = 0
    let seed: UInt64
    private(set) var entries: [Entry]

    init(_ view: StorageView) {
        seed = view.digestSeed
        entries = view.states.indices.map { Self.entry(of: $0, in: view) }
    }

    mutating func update(_ partitions: [Int], from view: StorageView, position: UInt64) {
        for partition in partitions { entries[partition] = Self.entry(of: partition, in: view) }
        self.position = position
    }

    static func entry(of partition: Int, in view: StorageView) -> Entry {
        var entry = Entry(digestSum: view.digests[partition].bucketSum)
        if view.states[partition] != .empty {
            entry.stateChecksum = CRC32C.checksum(PartitionStateCodec.encode(view.states[partition])) | 1
        }
        do {
            if let version = try view.register(of: PartitionID(UInt16(partition)))?.version {
                entry.registerChecksum = CRC32C.checksum(Array(version.description.utf8)) | 1
            }
        } catch {
            entry.registerChecksum = Entry.unreadableRegisterChecksum
        }
        return entry
    }

    var bytes: [UInt8] {
        var writer = ByteWriter()
        writer.writeInteger(Self.format)
        writer.writeInteger(position)
        writer.writeInteger(seed)
        for (partition, entry) in entries.enumerated() where entry != Entry() {
            writer.writeInteger(UInt16(partition))
            writer.writeInteger(entry.digestSum)
            writer.writeInteger(entry.stateChecksum)
            writer.writeInteger(entry.registerChecksum)
        }
        return writer.bytes
    }

    /// Decodes a manifest. Returns `nil` if the bytes are not a manifest for this many partitions.
    init?(_ bytes: UnsafeRawBufferPointer, partitions: Int) {
        var reader = ByteReader(bytes)
        guard reader.readInteger(UInt8.self) == Self.format, let position = reader.readInteger(UInt64.self),
            let seed = reader.readInteger(UInt64.self)
        else { return nil }
        self.position = position
        self.seed = seed
        entries = [Entry](repeating: Entry(), count: partitions)
        while !reader.isAtEnd {
            guard let partition = reader.readInteger(UInt16.self), Int(partition) < partitions,
                let total = reader.readInteger(UInt64.self), let state = reader.readInteger(UInt32.self),
                let register = reader.readInteger(UInt32.self)
            else { return nil }
            entries[Int(partition)] = Entry(digestSum: total, stateChecksum: state, registerChecksum: register)
        }
    }
}

extension PartitionDigest {
    var bucketSum: UInt64 { buckets.reduce(0, &+) }

    /// Returns a digest whose buckets add up to the given total, and that differs from this digest in every bucket. It
    /// is used when the total shows that records were lost, but not from which bucket, so every bucket has to mismatch.
    func differingInEveryBucket(sum targetSum: UInt64) -> PartitionDigest {
        var sums = buckets.map { $0 &+ 1 }
        sums[0] &+= targetSum &- sums.reduce(0, &+)
        return PartitionDigest(buckets: sums) ?? self
    }
}
