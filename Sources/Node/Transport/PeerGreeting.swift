internal import KVProtocols
internal import NIOCore

/// The kind byte of a frame.
enum PeerFrameKind: UInt8 {
    /// The first frame of the handshake, from the dialing side.
    case hello = 1
    /// The accepting side's response, in the same format.
    case welcome = 2
    /// A rejection instead of a welcome. The connection is closed afterwards.
    case rejected = 3
    /// Shows that the sender is alive, when it has nothing else to send. A non-empty ping from
    /// the accepting side announces that further pings will be rare: see `KeepAlive`. The content of a ping from the
    /// dialing side is padding.
    case ping = 4
    case messages = 5
    /// A part of a large frame of messages: see `PeerPiece`.
    case piece = 6
    /// Like `messages`, but does not end the connection's idle state (see `KeepAlive`). It holds only announcements of
    /// journal positions, which every write causes on every link, and clock readings.
    case quietMessages = 7
    /// The length and the checksum of the next frame: see `FrameChecksums`.
    case checksum = 8
}

/// The handshake message of either side of a connection: the sender's identity, and the node that the sender expects at
/// the other end.
struct PeerHello: Hashable {
    private static let magic: UInt32 = 0x4C50_564B
    private static let maximumNameLength = 256

    var identity: NodeIdentity
    /// The node that the sender expects at the other end.
    var expectedPeer: NodeID
    /// A number that increases with each connection that a process dials, so that the older of two connections has the
    /// lower number. The upper 32 bits are a random ID of the sending process (not its operating system PID). In a
    /// `welcome`, the lower 32 bits are zero.
    var generation: UInt64
    /// The cluster level of the sender's wire formats.
    var level = ClusterLevel.oldestRunning

    /// The first `generation` of a new process.
    static func firstGeneration() -> UInt64 { UInt64.random(in: 1..<1 << 31) << 32 }

    /// The part of a `generation` that identifies the process: a random ID, not the operating system's PID.
    static func processID(of generation: UInt64) -> UInt64 { generation & ~0xFFFF_FFFF }

    func frame(_ kind: PeerFrameKind, allocator: ByteBufferAllocator) -> ByteBuffer {
        let name = Array(identity.name.utf8.prefix(PeerHello.maximumNameLength))
        var buffer = allocator.buffer(capacity: 64 + name.count)
        buffer.writeInteger(UInt32(49 + name.count), endianness: .little)
        buffer.writeInteger(kind.rawValue)
        buffer.writeInteger(PeerHello.magic, endianness: .little)
        buffer.writeInteger(UInt16(clamping: level), endianness: .little)
        buffer.writeInteger(identity.cluster, endianness: .little)
        buffer.writeInteger(identity.node.rawValue, endianness: .little)
        buffer.writeInteger(identity.incarnation, endianness: .little)
        buffer.writeInteger(identity.boot, endianness: .little)
        buffer.writeInteger(expectedPeer.rawValue, endianness: .little)
        buffer.writeInteger(generation, endianness: .little)
        buffer.writeInteger(UInt16(name.count), endianness: .little)
        buffer.writeBytes(name)
        return buffer
    }

    init(identity: NodeIdentity, expectedPeer: NodeID, generation: UInt64, level: Int) {
        self.level = level
        self.identity = identity
        self.expectedPeer = expectedPeer
        self.generation = generation
    }

    /// Parses the handshake. The magic number and the cluster level come first at every level, so that all releases can
    /// recognize each other. Any level that this release supports is accepted, regardless of this node's cluster map.
    init(_ content: UnsafeRawBufferPointer) throws(PeerCodecError) {
        var reader = PeerReader(content)
        guard try reader.number(UInt32.self) == PeerHello.magic else { throw .malformed(.hello) }
        let version = try reader.number(UInt16.self)
        guard ClusterLevel.oldestRunning...ClusterLevel.newest ~= Int(version) else { throw .protocolVersion(version) }
        level = Int(version)
        let cluster = try reader.number(UInt64.self)
        let node = NodeID(try reader.number(UInt32.self))
        let incarnation = try reader.number(UInt64.self)
        let boot = try reader.number(UInt64.self)
        expectedPeer = NodeID(try reader.number(UInt32.self))
        generation = try reader.number(UInt64.self)
        let length = Int(try reader.number(UInt16.self))
        guard length <= PeerHello.maximumNameLength else { throw .malformed(.hello) }
        // A name that was truncated inside a character gets a replacement character. That is harmless, because the name
        // is only for display.
        let name = String(decoding: try reader.take(length), as: UTF8.self)
        guard reader.remainingBytes == 0 else { throw .trailingBytes(reader.remainingBytes) }
        identity = NodeIdentity(cluster: cluster, node: node, name: name, incarnation: incarnation, boot: boot)
    }
}

/// Builds and parses the frames that carry neither messages nor a handshake: pings and rejections.
enum PeerControlFrame {
    private static let maximumTextLength = 1024

    static func ping(isIdle: Bool = false, allocator: ByteBufferAllocator) -> ByteBuffer {
        var buffer = allocator.buffer(capacity: PeerCodec.prefixLength + 1)
        buffer.writeInteger(UInt32(isIdle ? 2 : 1), endianness: .little)
        buffer.writeInteger(PeerFrameKind.ping.rawValue)
        if isIdle { buffer.writeInteger(1 as UInt8) }
        return buffer
    }

    /// Three of these pings exceed a jumbo frame, to detect a network path with a wrong MTU. Such a path carries
    /// handshakes and small pings, but stalls on these pings, as it would on the first real value.
    static let largePing: ByteBuffer = {
        var buffer = ByteBuffer()
        buffer.writeInteger(UInt32(PeerCodec.maximumHandshakeLength), endianness: .little)
        buffer.writeInteger(PeerFrameKind.ping.rawValue)
        buffer.writeRepeatingByte(0, count: PeerCodec.maximumHandshakeLength - 1)
        return buffer
    }()

    static func rejected(_ reason: String, allocator: ByteBufferAllocator) -> ByteBuffer {
        let text = Array(reason.utf8.prefix(maximumTextLength))
        var buffer = allocator.buffer(capacity: PeerCodec.prefixLength + text.count)
        buffer.writeInteger(UInt32(1 + text.count), endianness: .little)
        buffer.writeInteger(PeerFrameKind.rejected.rawValue)
        buffer.writeBytes(text)
        return buffer
    }

    static func decodeRejectionReason(_ content: UnsafeRawBufferPointer) -> String {
        String(decoding: content.prefix(maximumTextLength), as: UTF8.self)
    }
}
