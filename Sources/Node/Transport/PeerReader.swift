internal import KVProtocols
internal import KVReplication

/// Reads fields from the untrusted bytes of a peer. A method that is named after a field, such as `key()`, reads that
/// field and advances past it.
///
/// Every length is checked against the remaining bytes before anything is read or allocated, so that no input can crash
/// the process. A reader is valid only as long as the underlying memory is.
struct PeerReader {
    private var cursor: UnsafeRawPointer?
    private(set) var remainingBytes: Int
    /// The previous partition and header in the frame, to which later messages can refer.
    var context: PeerContext?
    private var lastKey = Key(unchecked: [])
    private var lastVersion = Version.zero
    /// The number of bytes that the rest of the frame's keys may still copy from the prefix of the key before them. A
    /// few bytes can encode a long key, so this limit bounds the memory of a decoded frame. Senders stay within it,
    /// because they count each key's full length when they fill a frame.
    private var prefixCopyBytesLeft = PeerCodec.maximumFrameLength

    init(_ bytes: UnsafeRawBufferPointer) {
        cursor = bytes.baseAddress
        remainingBytes = bytes.count
    }

    /// Consumes and returns the next `length` bytes, for reads at fixed offsets within them.
    @inline(__always)
    mutating func take(_ length: Int) throws(PeerCodecError) -> UnsafeRawBufferPointer {
        guard remainingBytes >= length, let start = cursor else { throw .truncated }
        cursor = start + length
        remainingBytes -= length
        return UnsafeRawBufferPointer(start: start, count: length)
    }

    @inline(__always)
    mutating func number<Number: FixedWidthInteger>(_ type: Number.Type) throws(PeerCodecError) -> Number {
        try take(MemoryLayout<Number>.size).number(at: 0, type)
    }

    @inline(__always)
    mutating func flag() throws(PeerCodecError) -> Bool {
        switch try number(UInt8.self) {
        case 0: return false
        case 1: return true
        case let other: throw .unknownTag(.flag, other)
        }
    }

    /// Reads a count of elements that take at least `minimumSize` bytes each, and checks that the remaining bytes can
    /// hold that many.
    mutating func readCount(minimumBytesEach minimumSize: Int) throws(PeerCodecError) -> Int {
        let count = Int(try number(UInt32.self))
        guard count <= remainingBytes / minimumSize else { throw .truncated }
        return count
    }

    @inline(__always)
    mutating func bytes(_ length: Int) throws(PeerCodecError) -> [UInt8] {
        [UInt8](try take(length))
    }

    /// Reads a varint: seven bits per byte, lowest first. The eighth bit is set if more bytes follow.
    @inline(__always)
    private mutating func varint() throws(PeerCodecError) -> UInt64 {
        let first = try number(UInt8.self)
        if first < 0x80 { return UInt64(first) }
        var result = UInt64(first & 0x7F)
        for shift in stride(from: 7 as UInt64, through: 63, by: 7) {
            let next = try number(UInt8.self)
            guard shift < 63 || next < 2 else { break }
            result |= UInt64(next & 0x7F) << shift
            if next < 0x80 { return result }
        }
        throw .malformed(.message)
    }

    @inline(__always)
    mutating func key() throws(PeerCodecError) -> Key {
        guard let key = try optionalKey() else { throw .key(.empty) }
        return key
    }

    /// Reads a key, which is encoded as the length of the prefix that it shares with the previous key, and the
    /// remaining suffix. Returns `nil` if both are empty.
    @inline(__always)
    mutating func optionalKey() throws(PeerCodecError) -> Key? {
        let shared = Int(clamping: try varint())
        let length = Int(clamping: try varint())
        guard shared <= lastKey.bytes.count else { throw .malformed(.message) }
        guard length <= Key.maximumLength - shared else { throw .key(.tooLong(length)) }
        let suffix = try take(length)
        prefixCopyBytesLeft -= shared
        guard prefixCopyBytesLeft >= 0 else { throw .malformed(.message) }
        if shared == 0 {
            guard length > 0 else { return nil }
            lastKey = try PeerReader.key(suffix)
        } else {
            lastKey = try keyExtendingLastKey(shared, suffix)
        }
        return lastKey
    }

    /// Builds a key from the first `shared` bytes of the previous key, followed by `rest`.
    private func keyExtendingLastKey(_ shared: Int, _ rest: UnsafeRawBufferPointer) throws(PeerCodecError) -> Key {
        let (length, lastKey) = (shared + rest.count, lastKey.bytes)
        return try withUnsafeTemporaryAllocation(byteCount: length, alignment: 8) { keyBytes throws(PeerCodecError) in
            lastKey.withUnsafeBytes { keyBytes.copyMemory(from: UnsafeRawBufferPointer(rebasing: $0[..<shared])) }
            UnsafeMutableRawBufferPointer(rebasing: keyBytes[shared...]).copyMemory(from: rest)
            return try PeerReader.key(UnsafeRawBufferPointer(keyBytes))
        }
    }

    @inline(__always)
    private static func key(_ bytes: UnsafeRawBufferPointer) throws(PeerCodecError) -> Key {
        // ASCII without NUL is always a valid key, so it needs no decoding.
        if bytes.isASCIIWithoutNUL { return Key(unchecked: [UInt8](bytes)) }
        do throws(KeyError) {
            return try Key(validating: [UInt8](bytes))
        } catch {
            throw .key(error)
        }
    }

    @inline(__always)
    mutating func ballot() throws(PeerCodecError) -> Ballot {
        try take(12).ballot(at: 0)
    }

    /// Records a new partition and header, and makes the header's ballot the reference for decoding the next version.
    @inline(__always)
    mutating func setContext(_ context: PeerContext) {
        self.context = context
        lastVersion = Version(ballot: context.header.ballot, sequence: 0)
    }

    @inline(__always)
    mutating func version() throws(PeerCodecError) -> Version {
        guard let version = try optionalVersion() else { throw .malformed(.message) }
        return version
    }

    @inline(__always)
    mutating func optionalVersion() throws(PeerCodecError) -> Version? {
        let raw = try number(UInt8.self)
        switch PeerVersionTag(rawValue: raw) {
        case .some(.none): return nil
        case .full: lastVersion = Version(ballot: try ballot(), sequence: try varint())
        case .sameBallot:
            let distance = try varint()
            lastVersion.sequence &+= distance >> 1 ^ (0 &- (distance & 1))
        case nil: throw .unknownTag(.version, raw)
        }
        return lastVersion
    }

    /// Reads a record without verifying its checksum, because the record's key may not be known here.
    @inline(__always)
    mutating func record() throws(PeerCodecError) -> Record {
        let flags = try number(UInt8.self)
        guard flags <= PeerRecordFlag.isTombstone | PeerRecordFlag.expires else { throw .malformed(.record) }
        let checksum = try number(UInt32.self)
        let version = try version()
        let expiresAt = flags & PeerRecordFlag.expires != 0 ? try number(UInt64.self) : 0
        var value: [UInt8]?
        if flags & PeerRecordFlag.isTombstone == 0 {
            guard let length = Int(exactly: try varint()) else { throw .truncated }
            value = try bytes(length)
        }
        return Record(version: version, value: value, expiresAt: expiresAt, checksum: checksum)
    }

    mutating func nodes() throws(PeerCodecError) -> [NodeID] {
        let count = try readCount(minimumBytesEach: 4)
        let part = try take(count * 4)
        return (0..<count).map { NodeID(part.number(at: $0 * 4, UInt32.self)) }
    }

    mutating func partitions() throws(PeerCodecError) -> [PartitionID] {
        let count = try readCount(minimumBytesEach: 2)
        let part = try take(count * 2)
        return (0..<count).map { PartitionID(part.number(at: $0 * 2, UInt16.self)) }
    }

    mutating func membership() throws(PeerCodecError) -> Membership {
        let epoch = try number(UInt64.self)
        let members = try nodes()
        let previous = try flag() ? try nodes() : nil
        let count = try readCount(minimumBytesEach: 12)
        let part = try take(count * 12)
        let joined = (0..<count).map { index in
            Membership.Joined(
                node: NodeID(part.number(at: index * 12, UInt32.self)),
                epoch: part.number(at: index * 12 + 4, UInt64.self))
        }
        return Membership(epoch: epoch, members: members, previous: previous, joined: joined)
    }

    /// Reads a membership and its quorum sizes, one byte each: the write and read quorums of the members, then those of
    /// the previous members. A `nil` quorum is encoded as two zeros.
    mutating func membershipWithQuorums() throws(PeerCodecError) -> Membership {
        var membership = try membership()
        membership.quorum = try quorum()
        membership.previousQuorum = try quorum()
        return membership
    }

    private mutating func quorum() throws(PeerCodecError) -> Quorum? {
        let part = try take(2)
        guard (part[0] == 0) == (part[1] == 0) else { throw .malformed(.message) }
        return part[0] == 0 ? nil : Quorum(write: Int(part[0]), read: Int(part[1]))
    }

    mutating func digest() throws(PeerCodecError) -> PartitionDigest {
        let part = try take(PartitionDigest.bucketCount * 8)
        let buckets = (0..<PartitionDigest.bucketCount).map { part.number(at: $0 * 8, UInt64.self) }
        guard let digest = PartitionDigest(buckets: buckets) else { throw .malformed(.message) }
        return digest
    }
}

extension UnsafeRawBufferPointer {
    /// The little-endian number at an offset that has already been bounds-checked.
    @inline(__always)
    func number<Number: FixedWidthInteger>(at offset: Int, _ type: Number.Type) -> Number {
        Number(littleEndian: loadUnaligned(fromByteOffset: offset, as: Number.self))
    }

    @inline(__always)
    func ballot(at offset: Int) -> Ballot {
        Ballot(counter: number(at: offset, UInt64.self), node: NodeID(number(at: offset + 8, UInt32.self)))
    }

    /// Whether the buffer is not empty, and every byte is from 1 to 127.
    @inline(__always)
    var isASCIIWithoutNUL: Bool {
        var offset = 0
        var invalidBits: UInt64 = 0
        while count - offset >= 8 {
            let word = loadUnaligned(fromByteOffset: offset, as: UInt64.self)
            // A byte above 127 has its high bit set in `word`. A zero byte has it set after the subtraction.
            invalidBits |= (word | (word &- 0x0101_0101_0101_0101)) & 0x8080_8080_8080_8080
            offset += 8
        }
        while offset < count {
            let byte = self[offset]
            if byte == 0 || byte > 127 { return false }
            offset += 1
        }
        return invalidBits == 0 && count > 0
    }
}
