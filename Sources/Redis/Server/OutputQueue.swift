import DequeModule
package import KVRedisCommands

/// A queue of encoded replies, in the order in which they are sent. Small replies are concatenated, but a large reply
/// is never copied as a whole.
package struct OutputQueue {
    /// The maximum size of one write to the socket, so that a slow reader's progress is visible.
    package static let maximumPieceBytes: Int = 256 << 10

    private var chunks: Deque<Bytes> = []
    /// The number of bytes already taken from the first chunk.
    private var offset: Int = 0
    /// The output that follows `chunks`. Most connections never need more than this buffer.
    private var tail: Bytes = []
    package private(set) var byteCount: Int = 0

    package init() {}

    package mutating func append(_ bytes: Bytes) {
        byteCount += bytes.count
        if tail.isEmpty {
            tail = bytes
        } else if tail.count + bytes.count <= Self.maximumPieceBytes {
            tail += bytes
        } else {
            chunks.append(exchange(&tail, with: bytes))
        }
    }

    /// Appends all output of another queue.
    /// - Parameter other: a queue on which `takePiece` has not been called.
    package mutating func append(_ other: OutputQueue) {
        for chunk in other.chunks { append(chunk) }
        append(other.tail)
    }

    /// Removes and returns up to `maximumPieceBytes` bytes. Returns `nil` if the queue is empty.
    package mutating func takePiece() -> ArraySlice<UInt8>? {
        guard byteCount > 0 else { return nil }
        if chunks.isEmpty {
            guard tail.count > Self.maximumPieceBytes else {
                byteCount = 0
                return exchange(&tail, with: [])[...]
            }
            chunks.append(exchange(&tail, with: []))
        }
        let piece = chunks[0][offset...].prefix(Self.maximumPieceBytes)
        (offset, byteCount) = (offset + piece.count, byteCount - piece.count)
        if offset == chunks[0].count {
            chunks.removeFirst()
            offset = 0
        }
        return piece
    }
}
