package import HummingbirdCore
package import NIOCore

/// Splits a large response body into pieces. Copying or encrypting the body in one step would stall the event loop, so
/// each piece is written only after the socket has accepted the previous piece.
enum BodyPieces {
    /// The maximum size of a piece, in bytes. A stored value within the default size limit fits into one piece.
    static let maximumLength: Int = 2 << 20

    static func range(at offset: Int, bodyLength count: Int) -> Range<Int> {
        offset..<min(offset + maximumLength, count)
    }

    /// Encodes a piece in the chunked transfer coding. An empty piece ends the body.
    static func chunk(_ piece: ByteBuffer) -> ByteBuffer {
        var chunk = ByteBufferAllocator().buffer(capacity: piece.readableBytes + 12)
        chunk.writeString(String(piece.readableBytes, radix: 16))
        chunk.writeStaticString("\r\n")
        chunk.writeImmutableBuffer(piece)
        chunk.writeStaticString("\r\n")
        return chunk
    }

    /// Creates a body of `count` bytes. `piece` returns the bytes in a range of that body.
    static func body(count: Int, piece: @escaping @Sendable (Range<Int>) -> ByteBuffer) -> ResponseBody {
        guard count > maximumLength else { return ResponseBody(byteBuffer: piece(0..<count)) }
        return ResponseBody(contentLength: count) { writer in
            for offset in stride(from: 0, to: count, by: maximumLength) {
                try await writer.write(piece(range(at: offset, bodyLength: count)))
            }
            try await writer.finish(nil)
        }
    }

    static func body(of response: PreparedResponse) -> ResponseBody {
        guard response.nextPart != nil else { return body(count: response.body.count) { response.piece($0) } }
        return ResponseBody { writer in
            var part: PreparedResponse? = response
            while let current = part {
                for offset in stride(from: 0, to: current.body.count, by: maximumLength) {
                    try await writer.write(current.piece(range(at: offset, bodyLength: current.body.count)))
                }
                part = await current.nextResponsePart()
            }
            try await writer.finish(nil)
        }
    }
}

extension ResponseBody {
    /// Creates a body that is written in pieces if it is large.
    package static func inPieces(_ buffer: ByteBuffer) -> ResponseBody {
        BodyPieces.body(count: buffer.readableBytes) {
            buffer.getSlice(at: buffer.readerIndex + $0.lowerBound, length: $0.count) ?? ByteBuffer()
        }
    }
}
