internal import KVPeers
internal import KVProtocols
internal import NIOCore

/// One TCP connection: splits the input into frames, and batches the output. Confined to the event loop. The hub
/// interprets all messages.
final class PeerConnection: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    enum Role: Equatable {
        /// This node dialed the connection: it sends messages, and the other side only pings.
        case dialled(NodeID)
        case accepted
    }

    private static let keptMessages: Int = 1_024

    let role: Role
    let channel: any Channel
    let openedAt = NIODeadline.now()
    let hub: PeerHub
    /// The node at the other end, once that is known.
    var node: NodeID?
    var boot: UInt64 = 0
    var generation: UInt64 = 0
    var isEstablished = false
    /// Whether the connection is closed. Further input is then ignored.
    private(set) var isClosed = false
    /// The queue of outgoing messages to the peer; `nil` until messages may be sent on this connection.
    var outbox: PeerOutbox?
    var keepAlive: KeepAlive

    private var unread = ByteBuffer()
    private var received: [PeerMessage] = []
    /// The most recently delivered messages. The array is reused for the next messages if the node has released it.
    private var delivered: [PeerMessage] = []
    private var assembly = IncomingLargeFrame()
    /// Fully received large frames that wait to be decoded. Their number is bounded by how many the other side may have
    /// in transit.
    private var undecoded: [ByteBuffer] = []
    private var isDecoding = false
    var sending = Sending()

    init(role: Role, channel: any Channel, hub: PeerHub) {
        self.role = role
        self.channel = channel
        self.hub = hub
        keepAlive = KeepAlive(isDialer: role != .accepted, now: .now())
    }

    // MARK: - Receiving

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard !isClosed else { return }
        var part = unwrapInboundIn(data)
        keepAlive.hasReceived = true
        if unread.readableBytes == 0 {
            unread = part
        } else {
            unread.discardReadBytes()
            unread.writeBuffer(&part)
        }
        do throws(PeerCodecError) {
            while !isClosed, try readFrame() {}
        } catch {
            deliver()
            hub.malformed(self, error)
        }
        // A partly received frame is treated as traffic, because on a slow network a single frame can take seconds.
        if role == .accepted, let kind = unread.getInteger(at: unread.readerIndex + 4, as: UInt8.self),
            kind != PeerFrameKind.ping.rawValue
        {
            keepAlive.hasCarriedMessages = true
        }
        // Nothing is left to read, so release the memory that a large frame may have needed.
        if unread.readableBytes == 0 { unread = ByteBuffer() }
    }

    func channelReadComplete(context: ChannelHandlerContext) {
        deliver()
        context.fireChannelReadComplete()
    }

    private func deliver() {
        guard !received.isEmpty else { return }
        delivered = exchange(&received, with: [])
        if !isClosed { hub.received(delivered, on: self) }
    }

    /// Reads and handles one frame. Returns `false` if the frame is incomplete.
    private func readFrame() throws(PeerCodecError) -> Bool {
        guard let length = unread.getInteger(at: unread.readerIndex, endianness: .little, as: UInt32.self) else {
            return false
        }
        let limit = isEstablished ? PeerCodec.maximumFrameLength : PeerCodec.maximumHandshakeLength
        guard length >= 1, length <= limit else { throw .frameLength(length) }
        guard unread.readableBytes >= 4 + Int(length) else {
            // The buffer grows to the frame's length in one step, so that a large frame is not copied repeatedly.
            unread.reserveCapacity(minimumWritableBytes: 4 + Int(length) - unread.readableBytes)
            return false
        }
        unread.moveReaderIndex(forwardBy: 4)
        guard var frame = unread.readSlice(length: Int(length)), let kind = frame.readInteger(as: UInt8.self) else {
            throw .truncated
        }
        try take(frame, kind: kind)
        return true
    }

    private func take(_ frame: ByteBuffer, kind: UInt8) throws(PeerCodecError) {
        switch (PeerFrameKind(rawValue: kind), role, isEstablished) {
        case (.messages, .accepted, true):
            keepAlive.hasCarriedMessages = true
            try takeMessages(frame)
        case (.piece, .accepted, true):
            keepAlive.hasCarriedMessages = true
            hub.countTraffic(frame: frame.readableBytes + PeerCodec.prefixLength, messages: 0, corrupt: 0)
            if let whole = try assembly.add(PeerPiece(frame)) { decodeLarge(whole) }
        case (.ping, _, true): (keepAlive.isPeerIdle, delivered) = (frame.readableBytes > 0, [])
        case (.ping, .accepted, false): break
        case (.hello, .accepted, false):
            hub.hello(
                try frame.withUnsafeReadableBytes { bytes throws(PeerCodecError) in try PeerHello(bytes) }, on: self)
        case (.welcome, .dialled, false):
            hub.welcome(
                try frame.withUnsafeReadableBytes { bytes throws(PeerCodecError) in try PeerHello(bytes) }, on: self)
        case (.messages, .dialled, false):
            var messages: [PeerMessage] = []
            _ = try frame.withUnsafeReadableBytes { bytes throws(PeerCodecError) in
                try PeerCodec.decode(bytes, into: &messages)
            }
            guard messages.count == 1, case .journal(.remembered(let mark?)) = messages[0] else {
                throw .malformed(.hello)
            }
            hub.receivedMark(of: mark, on: self)
        case (.rejected, .dialled, false):
            hub.refused(
                try frame.withUnsafeReadableBytes { bytes throws(PeerCodecError) in PeerControlFrame.reason(bytes) },
                on: self
            )
        default: throw .unknownTag(.frame, kind)
        }
    }

    private func takeMessages(_ content: ByteBuffer) throws(PeerCodecError) {
        if received.isEmpty {
            received = exchange(&delivered, with: [])
            received.removeAll(keepingCapacity: received.capacity <= Self.keptMessages)
        }
        let before = received.count
        let corrupt = try content.withUnsafeReadableBytes { bytes throws(PeerCodecError) in
            try PeerCodec.decode(bytes, into: &received)
        }
        hub.countTraffic(
            frame: content.readableBytes + PeerCodec.prefixLength, messages: received.count - before, corrupt: corrupt)
    }

    /// Decodes a large frame on another thread, because copying and verifying a large value takes so long that peers
    /// would consider this node down. Large messages are decoded one at a time, in order of arrival.
    private func decodeLarge(_ content: ByteBuffer) {
        guard !isDecoding else { return undecoded.append(content) }
        isDecoding = true
        hub.inBackground {
            Result { () throws(PeerCodecError) -> ([PeerMessage], Int) in
                var messages: [PeerMessage] = []
                let corrupt = try content.withUnsafeReadableBytes { bytes throws(PeerCodecError) in
                    try PeerCodec.decode(bytes, into: &messages)
                }
                return (messages, corrupt)
            }
        } then: { [self] result in
            isDecoding = false
            guard !isClosed else { return }
            defer { if !isClosed, !undecoded.isEmpty { decodeLarge(undecoded.removeFirst()) } }
            switch result {
            case .success((let messages, let corrupt)):
                hub.countTraffic(messages: messages.count, corrupt: corrupt)
                hub.received(messages, on: self)
            case .failure(let error): hub.malformed(self, error)
            }
        }
    }

    func channelWritabilityChanged(context: ChannelHandlerContext) {
        // Sending is deferred, because this runs within the flush that made the channel writable.
        if channel.isWritable { context.eventLoop.assumeIsolated().execute { self.drain() } }
        context.fireChannelWritabilityChanged()
    }

    // MARK: - Closing

    /// Closes the connection. The hub is notified immediately, and later input is ignored. If there is a reason, it is
    /// sent to the other side first.
    func close(sendingReason reason: String? = nil) {
        guard !isClosed else { return }
        deliver()
        guard !isClosed else { return }
        isClosed = true
        if let reason {
            channel.writeAndFlush(PeerControlFrame.rejected(reason, allocator: channel.allocator)).assumeIsolated()
                .whenComplete { _ in self.channel.close(promise: nil) }
        } else {
            channel.close(promise: nil)
        }
        hub.closed(self, dropped: sending.left)
        sending = Sending()
        assembly = IncomingLargeFrame()
        (undecoded, delivered) = ([], [])
        unread = ByteBuffer()
    }

    func channelInactive(context: ChannelHandlerContext) {
        close()
        context.fireChannelInactive()
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        hub.failed(self, error)
        close()
    }
}
