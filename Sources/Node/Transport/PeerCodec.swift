public import KVPeers
public import NIOCore

/// The format of frames between nodes: length u32 (of the rest), kind u8, content. Numbers are little-endian. A frame
/// of messages contains the messages back to back: see `PeerSink+Message.swift`.
///
/// Most numbers have a fixed width, so that decoding a message takes one comparison and a few loads. Keys, versions and
/// records are the exceptions, because a replica that was down receives very many of them. To save space, each is
/// encoded as a delta from the previous one (`PeerWriter`).
///
/// Each record has a checksum that also covers its key. TLS or `FrameChecksums` protect the rest of a frame.
public enum PeerCodec {
    /// The maximum frame length in bytes, excluding the length prefix. It is enough for one message with a 64 MiB
    /// value.
    public static let maximumFrameLength = 80 << 20
    /// The maximum frame length before both sides are identified.
    static let maximumHandshakeLength = 4096
    /// The length at which a frame takes no further messages, so that a receiver can process one frame while the next
    /// is in transit.
    static let targetFrameLength = 256 << 10
    /// The number of bytes before a frame's content: its length and its kind.
    package static let prefixLength = 5

    /// An upper bound on the length of a message in a frame. O(1), except for lists, which cost O(entries).
    public static func length(of message: PeerMessage) -> Int {
        var sizer = PeerSizer()
        sizer.put(message)
        return sizer.count
    }

    /// Encodes a frame with the messages starting at `position`, until the frame reaches its target length or no
    /// message is left, and advances `position`. Every message must be shorter than `maximumFrameLength`.
    /// - Returns: the frame, and in `measured` the sum of `length(of:)` for its messages; `nil` if no messages were
    ///   left.
    public static func frame(
        of messages: [PeerMessage], from position: inout Int, allocator: ByteBufferAllocator
    ) -> (buffer: ByteBuffer, measured: Int)? {
        var buffer: ByteBuffer = allocator.buffer(capacity: 0)
        return write(messages, from: &position, to: &buffer).map { (buffer, $0) }
    }

    /// Encodes a frame like `frame`, but replaces the content of `buffer`. Returns the sum of `length(of:)` for the
    /// encoded messages, or `nil` if no messages were left.
    static func write(_ messages: [PeerMessage], from position: inout Int, to buffer: inout ByteBuffer) -> Int? {
        var end = position
        var sizer = PeerSizer()
        while end < messages.count, 1 + sizer.count < targetFrameLength {
            let before = sizer
            sizer.put(messages, at: end)
            guard 1 + sizer.count <= maximumFrameLength else {
                precondition(end > position, "a message of \(sizer.count) bytes exceeds the frame size limit")
                sizer = before
                break
            }
            end += 1
        }
        guard end > position else { return nil }
        let range = position..<end
        position = end
        let capacity = prefixLength + sizer.count
        buffer.clear(minimumCapacity: capacity)
        buffer.writeWithUnsafeMutableBytes(minimumWritableBytes: capacity) { bytes in
            var writer = PeerWriter(UnsafeMutableRawBufferPointer(rebasing: bytes[..<capacity]))
            writer.put(0 as UInt32)
            writer.put(PeerFrameKind.messages.rawValue)
            for index in range { writer.put(messages, at: index) }
            bytes.storeBytes(of: UInt32(writer.count - 4).littleEndian, as: UInt32.self)
            return writer.count
        }
        return sizer.count
    }

    /// Decodes a frame's content and appends its messages. Returns the number of messages that were skipped because
    /// their record does not match its checksum. If decoding throws, nothing is appended.
    public static func decode(
        _ content: UnsafeRawBufferPointer, into messages: inout [PeerMessage]
    ) throws(PeerCodecError) -> Int {
        let before = messages.count
        var corrupt = 0
        var reader = PeerReader(content)
        do throws(PeerCodecError) {
            while reader.remainingBytes > 0 {
                if let message = try reader.message() { messages.append(message) } else { corrupt += 1 }
            }
        } catch {
            messages.removeSubrange(before...)
            throw error
        }
        return corrupt
    }
}
