internal import NIOCore

/// Encodes the responses of one connection. A small response reuses the previous response's buffer.
struct DocumentEncoder {
    private static let headBytes: Int = 512
    /// The size of the largest response whose buffers are kept for reuse, in bytes. There are two buffers, so an idle
    /// connection keeps at most twice this much.
    private static let reusedBytes: Int = 1 << 10

    private let dates: DateField
    private var sink = ByteSink()
    private var buffer = ByteBuffer()

    init(dates: DateField) { self.dates = dates }

    /// Returns the complete response in its wire format, including the header fields that every response has.
    mutating func encode(_ document: Document, requestID: String, isHead: Bool, shouldClose: Bool) -> ByteBuffer {
        let expected: Int = Self.headBytes + (isHead ? 0 : document.body.count)
        sink.removeAll(reserving: expected)
        document.write(to: &sink, lines: dates.lines, requestID: requestID, isHead: isHead, shouldClose: shouldClose)
        // If the channel has not sent the previous response yet, this allocates new memory.
        buffer.clear(minimumCapacity: sink.count)
        sink.withBytes { _ = buffer.writeBytes($0) }
        guard max(expected, sink.count) > Self.reusedBytes else { return buffer }
        sink = ByteSink()
        return exchange(&buffer, with: ByteBuffer())
    }
}
