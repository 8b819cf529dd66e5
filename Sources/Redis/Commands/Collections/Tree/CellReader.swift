/// Parses the cells of a `TreeNode`. Unlike `ByteReader`, it neither throws nor does reference counting, because it
/// runs for every cell of every page read. After malformed input it returns zeros, and `isValid` is false.
struct CellReader {
    private let buffer: UnsafeBufferPointer<UInt8>
    private let end: Int
    private(set) var offset: Int
    private(set) var isValid = true

    init(_ buffer: UnsafeBufferPointer<UInt8>, at offset: Int) {
        self.buffer = buffer
        self.offset = offset
        end = buffer.count
    }

    mutating func readField() -> TreeField {
        let tag = readVarint()
        let inlineCount = tag & 1 == 0 ? tag >> 1 : readVarint()
        var field = TreeField(length: tag >> 1, inlineStart: offset, inlineCount: inlineCount, end: 0)
        skip(inlineCount)
        if tag & 1 == 1 {
            field.page = readVarint()
            field.stamp = readStamp()
            if field.page == 0 || inlineCount >= field.length { isValid = false }
        }
        field.end = offset
        return field
    }

    @inline(__always)
    mutating func skipField() {
        // Most fields are short, with a tag of one byte.
        if offset < end, buffer[offset] & 0x81 == 0 { return skip(1 &+ Int(buffer[offset] >> 1)) }
        _ = readField()
    }

    /// Reads a branch's link to a child: the child's item count, its page number and its stamp (see `TreeField`).
    mutating func readLink() -> (count: Int, page: Int, stamp: UInt64) { (readVarint(), readVarint(), readStamp()) }

    /// Reads a varint of at most seven bytes, so that sums cannot overflow.
    @inline(__always)
    private mutating func readVarint() -> Int {
        var (number, shift) = (0, 0)
        while offset < end, shift < 49 {
            let byte = Int(buffer[offset])
            offset &+= 1
            number |= (byte & 0x7F) &<< shift
            if byte < 0x80 { return number }
            shift &+= 7
        }
        isValid = false
        return 0
    }

    @inline(__always)
    private mutating func readStamp() -> UInt64 {
        skip(8)
        guard isValid else { return 0 }
        return UnsafeRawBufferPointer(buffer).loadUnaligned(fromByteOffset: offset - 8, as: UInt64.self).bigEndian
    }

    @inline(__always)
    private mutating func skip(_ length: Int) {
        if length <= end &- offset { offset &+= length } else { isValid = false }
    }
}
