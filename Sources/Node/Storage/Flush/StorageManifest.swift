import KVProtocols

/// Checksums of every partition as of one journal position, stored in the backend before each flush changes anything.
///
/// A crash during a flush leaves digests that don't match their records. Recomputing those digests would erase the
/// evidence of any record that the backend lost earlier, so a recomputed digest has to match the manifest. The manifest
/// also reveals partition metadata that is missing or was reverted. It is written from cluster version 8 on.
///
/// The encoding is little-endian: u8 format (1), u64 position, u64 digest seed; then for each partition that is not
/// empty: u16 partition, u64 sum of the digest's buckets, u32 checksum of the state, u32 checksum of the transaction
/// record's version.
struct StorageManifest: Sendable {
    static let name = "storage_manifest"
    private static let format: UInt8 = 1

    struct Entry: Hashable, Sendable {
        var total: UInt64 = 0
        var state: UInt32 = 0
        var register: UInt32 = 0

        /// The value of `register` for a transaction record that could not be read. It cannot be mistaken for the
        /// checksum of a version, which is always odd.
        static let corruptRegister: UInt32 = 2
    }

    private(set) var position: UInt64 = 0
    let seed: UInt64
    private(set) var entries: [Entry]

    init(_ view: StorageView) {
        seed = view.seed
        entries = view.states.indices.map { Self.entry(of: $0, in: view) }
    }

    mutating func update(_ partitions: [Int], from view: StorageView, position: UInt64) {
        for partition in partitions { entries[partition] = Self.entry(of: partition, in: view) }
        self.position = position
    }

    static func entry(of partition: Int, in view: StorageView) -> Entry {
        var entry = Entry(total: view.digests[partition].total)
        if view.states[partition] != .empty {
            entry.state = CRC32C.checksum(PartitionStateCodec.encode(view.states[partition])) | 1
        }
        do {
            if let version = try view.register(of: PartitionID(UInt16(partition)))?.version {
                entry.register = CRC32C.checksum(Array(version.description.utf8)) | 1
            }
        } catch {
            entry.register = Entry.corruptRegister
        }
        return entry
    }

    var bytes: [UInt8] {
        var writer = ByteWriter()
        writer.integer(Self.format)
        writer.integer(position)
        writer.integer(seed)
        for (partition, entry) in entries.enumerated() where entry != Entry() {
            writer.integer(UInt16(partition))
            writer.integer(entry.total)
            writer.integer(entry.state)
            writer.integer(entry.register)
        }
        return writer.bytes
    }

    /// Decodes a manifest. Returns `nil` if the bytes are not a manifest for this many partitions.
    init?(_ bytes: UnsafeRawBufferPointer, partitions: Int) {
        var reader = ByteReader(bytes)
        guard reader.integer(UInt8.self) == Self.format, let position = reader.integer(UInt64.self),
            let seed = reader.integer(UInt64.self)
        else { return nil }
        self.position = position
        self.seed = seed
        entries = [Entry](repeating: Entry(), count: partitions)
        while !reader.isAtEnd {
            guard let partition = reader.integer(UInt16.self), Int(partition) < partitions,
                let total = reader.integer(UInt64.self), let state = reader.integer(UInt32.self),
                let register = reader.integer(UInt32.self)
            else { return nil }
            entries[Int(partition)] = Entry(total: total, state: state, register: register)
        }
    }
}

extension PartitionDigest {
    var total: UInt64 { buckets.reduce(0, &+) }

    /// Returns a digest whose buckets add up to the given total, and that differs from this digest in every bucket. The
    /// result stands for a loss of records in an unknown bucket.
    func disagreeing(total wanted: UInt64) -> PartitionDigest {
        var sums = buckets.map { $0 &+ 1 }
        sums[0] &+= wanted &- sums.reduce(0, &+)
        return PartitionDigest(buckets: sums) ?? self
    }
}
