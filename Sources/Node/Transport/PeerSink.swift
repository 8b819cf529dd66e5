internal import KVProtocols
internal import KVReplication

/// A destination for encoded fields. The methods that encode each message are written once, in extensions of this
/// protocol, and run twice: with a `PeerSizer` to count the bytes, and with a `PeerWriter` to write them. The compiler
/// specializes them for both types, which avoids a call per field.
protocol PeerSink {
    /// Writes the beginning of a replication message: its tag, partition and header.
    mutating func putHeader(_ tag: PeerTag, _ context: PeerContext)
    mutating func put<Number: FixedWidthInteger>(_ number: Number)
    mutating func put(_ bytes: [UInt8])
    mutating func put(_ key: Key)
    mutating func put(_ version: Version?)
    /// Writes a record without the bytes of its value.
    mutating func put(_ header: RecordHeader)
}

/// The partition and the header of a replication message.
struct PeerContext: Hashable {
    /// The encoded length of the partition and the header, in bytes.
    static let length = 30

    let partition: PartitionID
    let header: Header
}

/// Computes an upper bound on the encoded length of fields, regardless of the fields that precede them.
struct PeerSizer: PeerSink {
    private(set) var count = 0

    @inline(__always)
    mutating func putHeader(_ tag: PeerTag, _ context: PeerContext) { count += 1 + PeerContext.length }

    @inline(__always)
    mutating func put<Number: FixedWidthInteger>(_ number: Number) { count += MemoryLayout<Number>.size }

    @inline(__always)
    mutating func put(_ bytes: [UInt8]) { count += bytes.count }

    /// Counts the whole key, and two bytes for each of the two lengths that precede it.
    @inline(__always)
    mutating func put(_ key: Key) { count += 4 + key.bytes.count }

    /// Counts the tag, the ballot, and ten bytes for the longest varint.
    @inline(__always)
    mutating func put(_ version: Version?) { count += version == nil ? 1 : 23 }

    /// Counts the flags, checksum, version, expiry and value length, each at its maximum size.
    @inline(__always)
    mutating func put(_ header: RecordHeader) { count += 1 + 4 + 23 + 8 + 5 }
}

/// Writes into memory of the length that `PeerSizer` computed. Exceeding that length is a programming error, and traps
/// before anything is overwritten.
///
/// Data that is already in the frame is not repeated: a message's partition and header, a key's prefix, and a version's
/// ballot. State machines send many keys of one partition in a row, with consecutive versions.
struct PeerWriter: PeerSink {
    private let bytes: UnsafeMutableRawBufferPointer
    private(set) var count = 0
    private var context: PeerContext?
    private var lastKey = Key(unchecked: [])
    private var lastVersion = Version.zero

    init(_ bytes: UnsafeMutableRawBufferPointer) { self.bytes = bytes }

    @inline(__always)
    mutating func putHeader(_ tag: PeerTag, _ context: PeerContext) {
        guard self.context != context else { return put(tag.rawValue | PeerTag.sameHeaderFlag) }
        self.context = context
        put(tag.rawValue)
        put(context.partition.rawValue)
        put(context.header.epoch)
        put(context.header.ballot)
        put(context.header.purgeEpoch)
        lastVersion = Version(ballot: context.header.ballot, sequence: 0)
    }

    @inline(__always)
    mutating func put<Number: FixedWidthInteger>(_ number: Number) {
        let buffer = reserve(MemoryLayout<Number>.size)
        buffer.storeBytes(of: number.littleEndian, as: Number.self)
    }

    @inline(__always)
    mutating func put(_ source: [UInt8]) {
        source.withUnsafeBytes { put($0) }
    }

    @inline(__always)
    private mutating func put(_ source: UnsafeRawBufferPointer) {
        UnsafeMutableRawBufferPointer(start: reserve(source.count), count: source.count).copyMemory(from: source)
    }

    @inline(__always)
    mutating func put(_ key: Key) {
        key.bytes.withUnsafeBytes { bytes in
            let shared = self.lastKey.bytes.withUnsafeBytes { bytes.commonPrefixLength(with: $0) }
            put(varint: UInt64(shared))
            put(varint: UInt64(bytes.count - shared))
            put(UnsafeRawBufferPointer(rebasing: bytes[shared...]))
        }
        // An empty key encodes the absence of a key.
        if !key.bytes.isEmpty { self.lastKey = key }
    }

    @inline(__always)
    mutating func put(_ version: Version?) {
        guard let version else { return put(PeerVersionTag.none.rawValue) }
        if version.ballot == self.lastVersion.ballot {
            put(PeerVersionTag.sameBallot.rawValue)
            let distance = Int64(bitPattern: version.sequence &- self.lastVersion.sequence)
            put(varint: UInt64(bitPattern: distance << 1 ^ distance >> 63))
        } else {
            put(PeerVersionTag.full.rawValue)
            put(version.ballot)
            put(varint: version.sequence)
        }
        self.lastVersion = version
    }

    @inline(__always)
    mutating func put(_ header: RecordHeader) {
        let expires = header.expiresAt != 0
        put((header.isTombstone ? PeerRecordFlag.isTombstone : 0) | (expires ? PeerRecordFlag.expires : 0))
        put(header.checksum)
        put(header.version)
        if expires { put(header.expiresAt) }
        if !header.isTombstone { put(varint: UInt64(header.valueLength)) }
    }

    /// Writes a varint: seven bits per byte, lowest first. The eighth bit is set if more bytes follow.
    @inline(__always)
    private mutating func put(varint number: UInt64) {
        var rest = number
        while rest > 0x7F {
            put(UInt8(truncatingIfNeeded: rest) | 0x80)
            rest >>= 7
        }
        put(UInt8(truncatingIfNeeded: rest))
    }

    @inline(__always)
    private mutating func reserve(_ length: Int) -> UnsafeMutableRawPointer {
        guard let base = bytes.baseAddress, bytes.count - count >= length else {
            preconditionFailure("a peer message exceeds its computed size")
        }
        defer { count += length }
        return base + count
    }
}

extension UnsafeRawBufferPointer {
    /// Returns the number of leading bytes that both buffers have in common.
    @inline(__always)
    func commonPrefixLength(with other: UnsafeRawBufferPointer) -> Int {
        let limit = Swift.min(count, other.count)
        var length = 0
        while limit - length >= 8 {
            let difference = number(at: length, UInt64.self) ^ other.number(at: length, UInt64.self)
            guard difference == 0 else { return length + difference.trailingZeroBitCount / 8 }
            length += 8
        }
        while length < limit, self[length] == other[length] { length += 1 }
        return length
    }
}
