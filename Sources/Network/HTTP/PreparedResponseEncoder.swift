internal import NIOCore

/// Encodes the responses of one connection. A small response reuses the previous response's buffer.
struct PreparedResponseEncoder {
    private static let estimatedHeadBytes: Int = 512
    /// The size of the largest response whose buffers are kept for reuse, in bytes. There are two buffers, so an idle
    /// connection keeps at most twice this much.
    private static let maximumReusedBytes: Int = 1 << 10

    private let dateHeader: DateHeaderCache
    private var sink = ByteSink()
    private var buffer = ByteBuffer()

    init(dateHeader: DateHeaderCache) { self.dateHeader = dateHeader }

    /// Returns the complete response in its wire format, including the header fields that every response has.
    mutating func encode(_ response: PreparedResponse, requestID: String, omitsBody: Bool, shouldClose: Bool)
        -> ByteBuffer
    {
        let estimatedBytes: Int = Self.estimatedHeadBytes + (omitsBody ? 0 : response.body.count)
        sink.removeAll(reserving: estimatedBytes)
        response.write(
            to: &sink, commonHeaderLines: dateHeader.headerLines, requestID: requestID, omitsBody: omitsBody,
            shouldClose: shouldClose)
        // If the channel has not sent the previous response yet, it still shares the buffer, so `clear` allocates new
        // memory.
        buffer.clear(minimumCapacity: sink.count)
        sink.withBytes { _ = buffer.writeBytes($0) }
        guard max(estimatedBytes, sink.count) > Self.maximumReusedBytes else { return buffer }
        sink = ByteSink()
        return exchange(&buffer, with: ByteBuffer())
    }
}
