internal import KVProtocols
package import NIOCore

/// The checksums of one direction of a connection without TLS. TCP's own checksum is weak, and
/// a flipped bit in a ballot or a vote could lose a write. Each frame is preceded by a *checksum frame*:
///
///     0  length u32, always 9   4  kind u8   5  length of the next frame u32   9  CRC32C of its kind and content u32
///
/// The length is repeated so that a corrupt length is noticed immediately, and not after that many more bytes.
package struct FrameChecksums {
    private static let frameLength: UInt32 = 9

    /// The values for the next frame, if its checksum frame has been read.
    private var expected: (length: UInt32, checksum: UInt32)?
    /// Whether the sender has begun to send checksums. It never stops.
    private var areRequired = false

    package init() {}

    /// Replaces the content of `buffer` with the checksum frame for the frame that consists of `head` and `tail`.
    package static func write(for head: ByteBuffer, _ tail: ByteBuffer? = nil, to buffer: inout ByteBuffer) {
        var crc = CRC32C()
        head.withUnsafeReadableBytes { crc.update(UnsafeRawBufferPointer(rebasing: $0[4...])) }
        tail?.withUnsafeReadableBytes { crc.update($0) }
        let length = UInt32(head.readableBytes - 4 + (tail?.readableBytes ?? 0))
        buffer.clear(minimumCapacity: 4 + Int(frameLength))
        buffer.writeMultipleIntegers(
            frameLength, PeerFrameKind.checksum.rawValue, length, crc.value, endianness: .little)
    }

    /// Checks the length of the next frame, before its content has arrived.
    package func check(length: UInt32) throws(PeerCodecError) {
        if areRequired, length != expected?.length ?? Self.frameLength { throw .checksum }
    }

    /// Verifies a frame's kind and content. Returns `false` for a checksum frame, which needs no further handling.
    package mutating func admit(_ frame: UnsafeRawBufferPointer) throws(PeerCodecError) -> Bool {
        if let expected = expected.take() {
            var crc = CRC32C()
            crc.update(frame)
            guard crc.value == expected.checksum else { throw .checksum }
            return true
        }
        guard frame.first == PeerFrameKind.checksum.rawValue, frame.count == Int(Self.frameLength) else {
            if areRequired { throw .checksum }
            return true
        }
        expected = (frame.number(at: 1, UInt32.self), frame.number(at: 5, UInt32.self))
        areRequired = true
        return false
    }
}
