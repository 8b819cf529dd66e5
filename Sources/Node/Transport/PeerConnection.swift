internal import KVPeers
internal import KVProtocols
internal import NIOCore

/// One TCP connection: splits the input into frames, and batches the output. Confined to the event loop. The hub
/// interprets all messages.
final class PeerConnection: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    enum Role: Equatable {
        /// This node dialed the connection. After the handshake, this node sends messages, and the other side only
        /// pings.
        case dialled(NodeID)
        case accepted
    }

    private static let maximumReusedCapacity: Int = 1_024

    let role: Role
    let channel: any Channel
    let openedAt = NIODeadline.now()
    let hub: PeerHub
    /// The node at the other end, once that is known.
    var node: NodeID?
    /// The peer's boot counter, from its handshake.
    var boot: UInt64 = 0
    /// Orders the connections that the peer's process has dialed: a newer one has a higher number
    /// (`PeerHello.generation`).
    var generation: UInt64 = 0
    var isEstablished = false
    /// Whether the connection is closed. Further input is then ignored.
    private(set) var isClosed = false
    /// The queue of outgoing messages to the peer; `nil` until messages may be sent on this connection.
    var outbox: PeerOutbox?
    var keepAlive: KeepAlive

    private var inputBuffer = ByteBuffer()
    private var checksums = FrameChecksums()
    private var received: [PeerMessage] = []
    /// The most recently delivered messages. The array's storage is reused for the next messages if this node's core no
    /// longer holds a reference to it.
    private var delivered: [PeerMessage] = []
    private var incomingLargeFrame = IncomingLargeFrame()
    /// Fully received large frames that wait to be decoded. Their number is bounded by how many the other side may have
    /// in transit.
    private var undecodedFrames: [ByteBuffer] = []
    private var isDecoding = false
    var sendState = SendState()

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
        if inputBuffer.readableBytes == 0 {
            inputBuffer = part
        } else {
            inputBuffer.discardReadBytes()
            inputBuffer.writeBuffer(&part)
        }
        do throws(PeerCodecError) {
            while !isClosed, try readFrame() {}
        } catch {
            deliverReceivedMessages()
            hub.handleMalformedInput(self, error)
        }
        // A partly received frame of ordinary messages already keeps the connection from becoming idle, because on a
        // slow network a single frame can take seconds.
        if role == .accepted, let kind = inputBuffer.getInteger(at: inputBuffer.readerIndex + 4, as: UInt8.self),
            kind == PeerFrameKind.messages.rawValue || kind == PeerFrameKind.piece.rawValue
        {
            keepAlive.hasCarriedMessages = true
        }
        // Nothing is left to read, so release the memory that a large frame may have needed.
        if inputBuffer.readableBytes == 0 { inputBuffer = ByteBuffer() }
    }

    func channelReadComplete(context: ChannelHandlerContext) {
        deliverReceivedMessages()
        context.fireChannelReadComplete()
    }

    private func deliverReceivedMessages() {
        guard !received.isEmpty else { return }
        delivered = exchange(&received, with: [])
        if !isClosed { hub.deliver(delivered, on: self) }
    }

    /// Reads and handles one frame. Returns `false` if the frame is incomplete.
    private func readFrame() throws(PeerCodecError) -> Bool {
        guard let length = inputBuffer.getInteger(at: inputBuffer.readerIndex, endianness: .little, as: UInt32.self)
        else {
            return false
        }
        let limit = isEstablished ? PeerCodec.maximumFrameLength : PeerCodec.maximumHandshakeLength
        guard length >= 1, length <= limit else { throw .frameLength(length) }
        try checksums.check(length: length)
        guard inputBuffer.readableBytes >= 4 + Int(length) else {
            // The buffer grows to the frame's length in one step, so that a large frame is not copied repeatedly.
            inputBuffer.reserveCapacity(minimumWritableBytes: 4 + Int(length) - inputBuffer.readableBytes)
            return false
        }
        inputBuffer.moveReaderIndex(forwardBy: 4)
        guard var frame = inputBuffer.readSlice(length: Int(length)) else { throw .truncated }
        let isAdmitted = try frame.withUnsafeReadableBytes { bytes throws(PeerCodecError) in
            try checksums.admit(bytes)
        }
        guard isAdmitted, let kind = frame.readInteger(as: UInt8.self) else { return true }
        try handleFrame(frame, kind: kind)
        return true
    }

    /// Handles a frame according to its kind, the connection's role, and whether the handshake is complete.
    private func handleFrame(_ frame: ByteBuffer, kind: UInt8) throws(PeerCodecError) {
        switch (PeerFrameKind(rawValue: kind), role, isEstablished) {
        case (.messages, .accepted, true):
            keepAlive.hasCarriedMessages = true
            try decodeMessages(frame)
        case (.quietMessages, .accepted, true): try decodeMessages(frame)
        case (.piece, .accepted, true):
            keepAlive.hasCarriedMessages = true
            hub.countReceived(frameBytes: frame.readableBytes + PeerCodec.prefixLength, messages: 0, corrupt: 0)
            if let content = try incomingLargeFrame.add(PeerPiece(frame)) { decodeLarge(content) }
        case (.ping, _, true): (keepAlive.isPeerIdle, delivered) = (frame.readableBytes > 0, [])
        case (.ping, .accepted, false): break
        case (.hello, .accepted, false):
            hub.handleHello(
                try frame.withUnsafeReadableBytes { bytes throws(PeerCodecError) in try PeerHello(bytes) }, on: self)
        case (.welcome, .dialled, false):
            hub.handleWelcome(
                try frame.withUnsafeReadableBytes { bytes throws(PeerCodecError) in try PeerHello(bytes) }, on: self)
        case (.messages, .dialled, false):
            var messages: [PeerMessage] = []
            _ = try frame.withUnsafeReadableBytes { bytes throws(PeerCodecError) in
                try PeerCodec.decode(bytes, into: &messages)
            }
            guard messages.count == 1, case .journal(.lastKnownMark(let mark?)) = messages[0] else {
                throw .malformed(.hello)
            }
            hub.handleBootRejection(with: mark, on: self)
        case (.rejected, .dialled, false):
            hub.handleRejection(
                try frame.withUnsafeReadableBytes { bytes throws(PeerCodecError) in
                    PeerControlFrame.decodeRejectionReason(bytes)
                },
                on: self
            )
        default: throw .unknownTag(.frame, kind)
        }
    }

    private func decodeMessages(_ content: ByteBuffer) throws(PeerCodecError) {
        if received.isEmpty {
            received = exchange(&delivered, with: [])
            received.removeAll(keepingCapacity: received.capacity <= Self.maximumReusedCapacity)
        }
        let before = received.count
        let corrupt = try content.withUnsafeReadableBytes { bytes throws(PeerCodecError) in
            try PeerCodec.decode(bytes, into: &received)
        }
        hub.countReceived(
            frameBytes: content.readableBytes + PeerCodec.prefixLength, messages: received.count - before,
            corrupt: corrupt)
    }

    /// Decodes a large frame on another thread, because copying and verifying a large value takes so long that peers
    /// would consider this node down. Large messages are decoded one at a time, in order of arrival.
    private func decodeLarge(_ content: ByteBuffer) {
        guard !isDecoding else { return undecodedFrames.append(content) }
        isDecoding = true
        hub.runInBackground {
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
            defer { if !isClosed, !undecodedFrames.isEmpty { decodeLarge(undecodedFrames.removeFirst()) } }
            switch result {
            case .success((let messages, let corrupt)):
                hub.countReceived(messages: messages.count, corrupt: corrupt)
                hub.deliver(messages, on: self)
            case .failure(let error): hub.handleMalformedInput(self, error)
            }
        }
    }

    func channelWritabilityChanged(context: ChannelHandlerContext) {
        // Sending is deferred, because this runs within the flush that made the channel writable.
        if channel.isWritable { context.eventLoop.assumeIsolated().execute { self.sendQueuedMessages() } }
        context.fireChannelWritabilityChanged()
    }

    // MARK: - Closing

    /// Closes the connection. The hub is notified immediately, and later input is ignored. If there is a reason, it is
    /// sent to the other side first.
    func close(sendingReason reason: String? = nil) {
        guard !isClosed else { return }
        deliverReceivedMessages()
        guard !isClosed else { return }
        isClosed = true
        if let reason {
            let frame = PeerControlFrame.rejected(reason, allocator: channel.allocator)
            writeChecksum(of: frame)
            channel.writeAndFlush(frame).assumeIsolated().whenComplete { _ in self.channel.close(promise: nil) }
        } else {
            channel.close(promise: nil)
        }
        hub.handleClosed(self, dropped: sendState.remainingMessageCount)
        sendState = SendState()
        incomingLargeFrame = IncomingLargeFrame()
        (undecodedFrames, delivered) = ([], [])
        inputBuffer = ByteBuffer()
    }

    func channelInactive(context: ChannelHandlerContext) {
        close()
        context.fireChannelInactive()
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        hub.handleConnectionError(self, error)
        close()
    }
}
