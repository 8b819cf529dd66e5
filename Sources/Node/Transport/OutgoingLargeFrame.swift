internal import KVProtocols
internal import NIOCore

/// A *piece*: a header and one part of the content of a large frame of messages. Each piece is sent in a frame of its
/// own, so that other messages can be sent in between.
///
///     0  length of the whole content u32   4  offset of this part u32   8 the part
struct PeerPiece {
    static let headerLength = 8
    /// The maximum number of content bytes in a piece. Sending them takes a tenth of a second at 10 Mbit/s.
    static let maximumPartBytes = 128 << 10

    var totalBytes: Int
    var offset: Int
    var part: ByteBuffer

    init(totalBytes: Int, offset: Int, part: ByteBuffer) {
        self.totalBytes = totalBytes
        self.offset = offset
        self.part = part
    }

    init(_ content: ByteBuffer) throws(PeerCodecError) {
        part = content
        guard let totalBytes = part.readInteger(endianness: .little, as: UInt32.self),
            let offset = part.readInteger(endianness: .little, as: UInt32.self)
        else { throw .truncated }
        self.totalBytes = Int(totalBytes)
        self.offset = Int(offset)
    }

    /// Encodes the header of the piece. The header is a separate buffer, so that the part need not be copied.
    func encodeHeader(allocator: ByteBufferAllocator) -> ByteBuffer {
        var buffer = allocator.buffer(capacity: PeerCodec.prefixLength + PeerPiece.headerLength)
        buffer.writeInteger(UInt32(1 + PeerPiece.headerLength + part.readableBytes), endianness: .little)
        buffer.writeInteger(PeerFrameKind.piece.rawValue)
        buffer.writeInteger(UInt32(totalBytes), endianness: .little)
        buffer.writeInteger(UInt32(offset), endianness: .little)
        return buffer
    }
}

/// A large frame that is sent in *parts*: consecutive ranges of its bytes. Each part is wrapped in a `PeerPiece`.
struct OutgoingLargeFrame {
    private let totalBytes: Int
    private var unsentBytes: ByteBuffer

    /// - Parameter frame: a frame of messages, including its prefix.
    init(_ frame: ByteBuffer) {
        unsentBytes = frame
        unsentBytes.moveReaderIndex(forwardBy: PeerCodec.prefixLength)
        totalBytes = unsentBytes.readableBytes
    }

    var isFinished: Bool { unsentBytes.readableBytes == 0 }

    /// Takes the next part of the frame; `nil` if the frame is finished.
    mutating func takeNextPiece() -> PeerPiece? {
        let offset = totalBytes - unsentBytes.readableBytes
        guard !isFinished,
            let part = unsentBytes.readSlice(length: min(PeerPiece.maximumPartBytes, unsentBytes.readableBytes))
        else { return nil }
        return PeerPiece(totalBytes: totalBytes, offset: offset, part: part)
    }
}

/// A large frame that arrives in pieces, in order.
struct IncomingLargeFrame {
    private var content = ByteBuffer()

    /// Adds a piece, and returns the frame's whole content if that was the last piece.
    mutating func add(_ piece: PeerPiece) throws(PeerCodecError) -> ByteBuffer? {
        var part = piece.part
        guard piece.totalBytes < PeerCodec.maximumFrameLength, part.readableBytes > 0,
            piece.offset == content.readableBytes,
            piece.offset + part.readableBytes <= piece.totalBytes
        else { throw .malformed(.frame) }
        if piece.offset == 0 { content.reserveCapacity(piece.totalBytes) }
        content.writeBuffer(&part)
        guard content.readableBytes == piece.totalBytes else { return nil }
        defer { content = ByteBuffer() }
        return content
    }
}
