#if Redis
import KVRedisCommands
import NIOCore

/// Parses RESP2 replies incrementally. Each reply has a budget, which is its memory limit in bytes. A reply over its
/// budget is consumed and discarded instead of failing the connection, because a client cannot know the size of a page
/// of elements before it requests the page.
struct RedisReplyParser {
    struct InvalidReply: Error {}

    /// The placeholder for a reply over its budget. No server can send this value, because an error cannot contain a
    /// line break.
    static let oversizedReply = Reply.failure("ERR the reply is too large\n")

    private static let maximumDepth = 8
    private static let maximumLineBytes = 64 << 10
    /// The approximate memory overhead of an item, in addition to its content.
    private static let itemOverheadBytes = 64

    /// The arrays that are still being parsed, outermost first. `missing` is the number of items yet to be read.
    private var openArrays: [(items: [Reply], missing: Int)] = []
    /// The unread length of the current bulk string, including its line terminator.
    private var remainingBulkBytes: Int?
    private var usedBytes = 0

    /// Parses the next reply. Returns `nil` if more input is needed.
    mutating func next(from input: inout ByteBuffer, budget: Int) throws(InvalidReply) -> Reply? {
        while var item = try nextItem(from: &input, budget: budget) {
            while let last = openArrays.indices.last {
                if usedBytes <= budget { openArrays[last].items.append(item) }
                openArrays[last].missing -= 1
                guard openArrays[last].missing == 0 else { break }
                item = .array(openArrays.removeLast().items)
            }
            guard openArrays.isEmpty else { continue }
            defer { usedBytes = 0 }
            return usedBytes <= budget ? item : Self.oversizedReply
        }
        return nil
    }

    /// Parses the next item that has no nested items. Array headers that precede the item are pushed onto `openArrays`.
    private mutating func nextItem(from input: inout ByteBuffer, budget: Int) throws(InvalidReply) -> Reply? {
        while true {
            if let length = remainingBulkBytes {
                return readBulk(length, from: &input, keepsContent: usedBytes <= budget)
            }
            guard let (marker, text) = try Self.readLine(from: &input) else { return nil }
            usedBytes += Self.itemOverheadBytes + text.count
            switch (Unicode.Scalar(marker), text.asInteger) {
            case ("+", _): return .status(text)
            case ("-", _): return .error(text)
            case (":", let number?): return .integer(number)
            case ("$", -1), ("*", -1): return .null
            case ("*", 0): return .array([])
            case ("$", let length?) where 0...1 << 32 ~= length:
                usedBytes += Int(length)
                remainingBulkBytes = Int(length) + 2
            case ("*", let count?) where count > 0 && openArrays.count < Self.maximumDepth:
                openArrays.append(([], Int(count)))
            default: throw InvalidReply()
            }
        }
    }

    private mutating func readBulk(_ length: Int, from input: inout ByteBuffer, keepsContent: Bool) -> Reply? {
        if keepsContent {
            guard var bytes = input.readBytes(length: length) else { return nil }
            bytes.removeLast(2)
            remainingBulkBytes = nil
            return .bulk(bytes)
        }
        let skipped = min(length, input.readableBytes)
        input.moveReaderIndex(forwardBy: skipped)
        remainingBulkBytes = skipped < length ? length - skipped : nil
        return remainingBulkBytes == nil ? .null : nil
    }

    private static func readLine(from input: inout ByteBuffer) throws(InvalidReply) -> (marker: UInt8, text: Bytes)? {
        guard let end = input.readableBytesView.firstIndex(of: 0x0A) else {
            guard input.readableBytes <= maximumLineBytes else { throw InvalidReply() }
            return nil
        }
        guard let line = input.readBytes(length: end + 1 - input.readerIndex), line.count >= 3 else {
            throw InvalidReply()
        }
        return (line[0], Array(line[1..<line.count - 2]))
    }
}
#endif
