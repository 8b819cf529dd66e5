import KVProtocols

/// A batch of journal entries, from one call of `NodeStorage.commit`, in the buffer from which it is written to disk.
///
/// On disk, little-endian, padded with zeros to a multiple of 8 bytes:
///
///     0  magic u32   4  CRC32C u32   8  payload length u32   12  number of entries u32
///     16 position of the first entry u64   24  position that was durable before this frame was written u64
///     32 payload
///
/// The CRC starts with the salt of the segment and covers everything from byte 8 on, so frames from an earlier use of
/// the file are never valid. The durable position lets recovery distinguish a torn final write, which was never
/// acknowledged, from corruption of acknowledged entries.
///
/// `@unchecked Sendable`: owned by one thread at a time; ownership passes through the journal thread's monitor.
final class JournalFrame: @unchecked Sendable {
    static let headerLength = 32
    static let magic: UInt32 = 0x4D52_464B
    static let alignment = 8

    private var memory: UnsafeMutableRawBufferPointer
    /// The number of used bytes, including the header but not the padding.
    private(set) var byteCount = JournalFrame.headerLength
    private(set) var entryCount: UInt32 = 0
    private(set) var firstPosition: UInt64

    init(firstPosition: UInt64, capacity: Int = 16 << 10) {
        self.firstPosition = firstPosition
        memory = .allocate(byteCount: max(capacity, 64), alignment: 16)
    }

    deinit { memory.deallocate() }

    var capacity: Int { memory.count }
    var isEmpty: Bool { entryCount == 0 }
    var lastPosition: UInt64 { firstPosition + UInt64(entryCount) - 1 }
    /// The frame's size in a segment.
    var paddedLength: Int { JournalFrame.padded(byteCount) }

    static func padded(_ count: Int) -> Int { (count + alignment - 1) & ~(alignment - 1) }

    /// Empties the frame for reuse, keeping its memory.
    func reset(firstPosition: UInt64) {
        self.firstPosition = firstPosition
        byteCount = JournalFrame.headerLength
        entryCount = 0
    }

    /// Returns the space for one more entry of `length` bytes, which the caller must fill immediately. Amortised
    /// O(length).
    func appendEntry(length: Int) -> UnsafeMutableRawBufferPointer {
        let needed = JournalFrame.padded(byteCount + length)
        if needed > memory.count {
            let larger = UnsafeMutableRawBufferPointer.allocate(byteCount: max(needed, memory.count * 2), alignment: 16)
            larger.copyMemory(from: UnsafeRawBufferPointer(rebasing: memory[..<byteCount]))
            memory.deallocate()
            memory = larger
        }
        defer {
            byteCount += length
            entryCount += 1
        }
        return UnsafeMutableRawBufferPointer(rebasing: memory[byteCount..<byteCount + length])
    }

    /// Fills in the header for a segment with this salt, and returns the frame's bytes. May be repeated for another
    /// segment or durable position. The bytes stay valid until the frame changes.
    func seal(salt: UInt64, durable: UInt64) -> UnsafeRawBufferPointer {
        for index in byteCount..<paddedLength { memory[index] = 0 }
        memory.storeBytes(of: JournalFrame.magic.littleEndian, toByteOffset: 0, as: UInt32.self)
        memory.storeBytes(
            of: UInt32(byteCount - JournalFrame.headerLength).littleEndian, toByteOffset: 8, as: UInt32.self)
        memory.storeBytes(of: entryCount.littleEndian, toByteOffset: 12, as: UInt32.self)
        memory.storeBytes(of: firstPosition.littleEndian, toByteOffset: 16, as: UInt64.self)
        memory.storeBytes(of: durable.littleEndian, toByteOffset: 24, as: UInt64.self)
        let checksum = JournalFrame.checksum(UnsafeRawBufferPointer(rebasing: memory[8..<byteCount]), salt: salt)
        memory.storeBytes(of: checksum.littleEndian, toByteOffset: 4, as: UInt32.self)
        return UnsafeRawBufferPointer(rebasing: memory[..<paddedLength])
    }

    static func checksum(_ bytes: UnsafeRawBufferPointer, salt: UInt64) -> UInt32 {
        var crc = CRC32C()
        crc.update(salt)
        crc.update(bytes)
        return crc.value
    }
}

/// A frame found in a segment.
struct StoredFrame {
    var firstPosition: UInt64
    var entryCount: UInt32
    /// The position that was already durable when this frame was written.
    var durablePosition: UInt64
    var payload: UnsafeRawBufferPointer
    /// The frame's length with header and padding.
    var length: Int

    var lastPosition: UInt64 { firstPosition + UInt64(entryCount) - 1 }

    /// Whether the bytes at `offset` may be the header of a frame that records a durable position of at least
    /// `position`. Checks only that field and the magic number.
    static func mayStart(_ segment: UnsafeRawBufferPointer, at offset: Int, minDurablePosition position: UInt64) -> Bool
    {
        guard segment.count - offset >= JournalFrame.headerLength else { return false }
        guard
            UInt32(littleEndian: segment.loadUnaligned(fromByteOffset: offset, as: UInt32.self)) == JournalFrame.magic
        else { return false }
        return UInt64(littleEndian: segment.loadUnaligned(fromByteOffset: offset + 24, as: UInt64.self)) >= position
    }

    /// Parses the frame at `offset`. Returns `nil` unless it is complete and has a valid checksum.
    init?(_ segment: UnsafeRawBufferPointer, at offset: Int, salt: UInt64) {
        guard offset >= 0, segment.count - offset >= JournalFrame.headerLength else { return nil }
        var reader = ByteReader(UnsafeRawBufferPointer(rebasing: segment[offset...]))
        guard reader.readInteger(UInt32.self) == JournalFrame.magic, let checksum = reader.readInteger(UInt32.self),
            let payloadLength = reader.readInteger(UInt32.self), let entryCount = reader.readInteger(UInt32.self),
            entryCount > 0,
            let first = reader.readInteger(UInt64.self), let durable = reader.readInteger(UInt64.self),
            first > durable, first <= UInt64.max - UInt64(entryCount),
            let payload = reader.readBytes(Int(payloadLength))
        else { return nil }
        let end = offset + JournalFrame.headerLength + Int(payloadLength)
        let covered = UnsafeRawBufferPointer(rebasing: segment[offset + 8..<end])
        guard JournalFrame.checksum(covered, salt: salt) == checksum else { return nil }
        self.firstPosition = first
        self.entryCount = entryCount
        self.durablePosition = durable
        self.payload = payload
        self.length = JournalFrame.padded(end - offset)
    }
}
