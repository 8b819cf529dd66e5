import KVProtocols

/// The first block of a segment, little-endian, padded with zeros to 4,096 bytes:
///
///     0  magic u64   8  format u32   12 CRC32C u32 over bytes 16 to 55
///     16 data directory ID u64   24 segment number u64   32 first position u64   40 salt u64
///     48 u64: bit 0 is set by a clean stop and guarantees that no frame follows; the bits above it are the file's
///        length, or 0 if it was not recorded
struct SegmentHeader: Hashable {
    static let length = 4096
    static let magic: UInt64 = 0x0A4C_4E52_4A2D_564B
    static let format: UInt32 = 1

    var directoryID: UInt64
    var number: UInt64
    var firstPosition: UInt64
    /// The length of the whole file; a shorter file was truncated.
    var fileLength: Int
    /// Whether a clean stop wrote this header, which guarantees that no frames follow it.
    var isCleanStop = false

    /// The salt of the frames' checksums, which differs for each use of a file in this data directory. The salts of two
    /// segments differ in their low 32 bits, which is enough to guarantee different CRC states, so no frame from an
    /// earlier use can be mistaken for a new one.
    var salt: UInt64 { directoryID & 0xFFFF_FFFF_0000_0000 | number & 0xFFFF_FFFF }

    var name: String { "segment-\(hexadecimal(number))" }

    var bytes: [UInt8] {
        var body = ByteWriter()
        for word in [directoryID, number, firstPosition, salt, UInt64(fileLength) << 1 | (isCleanStop ? 1 : 0)] {
            body.writeInteger(word)
        }
        var writer = ByteWriter()
        writer.writeInteger(SegmentHeader.magic)
        writer.writeInteger(SegmentHeader.format)
        writer.writeInteger(CRC32C.checksum(body.bytes))
        let used = writer.bytes + body.bytes
        return used + [UInt8](repeating: 0, count: SegmentHeader.length - used.count)
    }

    init(directoryID: UInt64, number: UInt64, firstPosition: UInt64, fileLength: Int, isCleanStop: Bool = false) {
        self.fileLength = fileLength
        self.isCleanStop = isCleanStop
        self.directoryID = directoryID
        self.number = number
        self.firstPosition = firstPosition
    }

    /// - Throws: `.damaged` if the bytes are not a header, `.foreign` for a newer format.
    init(_ bytes: UnsafeRawBufferPointer, path: String) throws(StorageError) {
        var reader = ByteReader(bytes)
        guard reader.readInteger(UInt64.self) == SegmentHeader.magic, let format = reader.readInteger(UInt32.self)
        else {
            throw SegmentHeader.corruptionError(path)
        }
        guard format == SegmentHeader.format else {
            throw StorageError(
                .foreign,
                """
                the journal has format \(format), but this version supports format \(SegmentHeader.format); use \
                the version of kv that wrote it
                """, path: path)
        }
        guard let checksum = reader.readInteger(UInt32.self), let body = reader.readBytes(40),
            checksum == CRC32C.checksum(Array(body))
        else { throw SegmentHeader.corruptionError(path) }
        var fields = ByteReader(body)
        guard let directoryID = fields.readInteger(UInt64.self), let number = fields.readInteger(UInt64.self),
            let firstPosition = fields.readInteger(UInt64.self), fields.readInteger(UInt64.self) != nil,
            let lengthAndFlag = fields.readInteger(UInt64.self), let length = Int(exactly: lengthAndFlag >> 1),
            (1...SegmentHeader.maxNumberOrPosition).contains(number),
            (1...SegmentHeader.maxNumberOrPosition).contains(firstPosition)
        else { throw SegmentHeader.corruptionError(path) }
        self.init(
            directoryID: directoryID, number: number, firstPosition: firstPosition, fileLength: length,
            isCleanStop: lengthAndFlag & 1 == 1)
    }

    /// The highest valid segment number or position. Both grow in steps of one, so no journal reaches this limit. The
    /// limit prevents overflow in arithmetic on untrusted numbers that were read from files.
    static let maxNumberOrPosition: UInt64 = 1 << 62

    /// The number in a segment's name; `nil` for any other name.
    static func number(of name: String) -> UInt64? {
        let prefix = "segment-"
        guard name.hasPrefix(prefix), name.utf8.count == prefix.utf8.count + 16 else { return nil }
        return UInt64(name.dropFirst(prefix.count), radix: 16)
    }

    private static func corruptionError(_ path: String) -> StorageError {
        Journal.corruptionError("the header of a segment fails verification", path: path)
    }
}

/// A segment file that the journal has not released yet, because the backend may still lack its entries or new frames
/// are appended to it.
struct JournalSegment {
    var header: SegmentHeader
    var file: any StorageFile
    /// The position of the last entry; `header.firstPosition - 1` while the segment is empty.
    var lastPosition: UInt64
    /// The offset at which the frames end.
    var endOffset: Int
    /// The length up to which the file is known to have been written, in this use or an earlier one.
    var writtenLength = 0
}

/// A former segment's file that is kept for reuse.
struct JournalSpare {
    var name: String
    /// The length up to which the file is known to have been written; 0 if it has not been written since the journal
    /// was opened.
    var writtenLength = 0
    /// Whether the file is known to have no holes.
    var isAllocated: Bool = false
}
