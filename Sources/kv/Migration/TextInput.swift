/// Reads UTF-8 or UTF-16 text and returns it in chunks of UTF-8. The text must begin with a byte order mark or an ASCII
/// character, because the first two bytes determine the encoding.
struct TextInput {
    private enum Encoding { case utf8, utf16LittleEndian, utf16BigEndian }

    private let read: (Int) throws -> [UInt8]
    private let encoding: Encoding
    private var pending: [UInt8]
    private var isAtEnd = false

    /// - Parameter read: returns up to the given number of bytes, and an empty array only at the end.
    init(read: @escaping (Int) throws -> [UInt8]) throws {
        self.read = read
        pending = try read(1)
        if !pending.isEmpty { pending += try read(1) }
        if pending.count == 2, pending == [0xFF, 0xFE] || pending[1] == 0 {
            encoding = .utf16LittleEndian
        } else {
            encoding = pending == [0xFE, 0xFF] || pending.first == 0 ? .utf16BigEndian : .utf8
        }
    }

    /// Returns the next chunk, which is empty only at the end. Invalid UTF-16 becomes invalid UTF-8, which the parser
    /// reports with its line number.
    mutating func next() throws -> [UInt8] {
        while !isAtEnd {
            let chunk = try read(64 << 10)
            isAtEnd = chunk.isEmpty
            pending += chunk
            var text: [UInt8] = []
            if encoding == .utf8 { swap(&text, &pending) } else { text = convertPending() }
            if !text.isEmpty { return text }
        }
        return []
    }

    private mutating func convertPending() -> [UInt8] {
        let highByteOffset = encoding == .utf16BigEndian ? 0 : 1
        var units: [UInt16] = []
        for index in stride(from: 0, to: pending.count - 1, by: 2) {
            let (upper, lower) = (pending[index + highByteOffset], pending[index + 1 - highByteOffset])
            units.append(UInt16(upper) << 8 | UInt16(lower))
        }
        if let last = units.last, UTF16.isLeadSurrogate(last) { units.removeLast() }
        pending.removeFirst(units.count * 2)
        var text: [UInt8] = []
        let isInvalid = transcode(units.makeIterator(), from: UTF16.self, to: UTF8.self, stoppingOnError: true) {
            text.append($0)
        }
        if isInvalid || (isAtEnd && !pending.isEmpty) {
            text.append(0xFF)
            isAtEnd = true
        }
        return text
    }
}
