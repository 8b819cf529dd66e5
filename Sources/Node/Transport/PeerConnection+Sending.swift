internal import KVPeers
internal import Glibc
internal import KVProtocols
internal import NIOCore

/// The sending side: small messages share frames. A large message is written in *parts*. Each part is sent as a
/// `PeerPiece`, so that frames of small messages can be interleaved with the parts.
extension PeerConnection {
    struct SendState {
        /// The small messages last taken from the outbox. Those before `position` have been written to the channel.
        fileprivate var waiting: [PeerMessage] = []
        fileprivate var position = 0
        /// The buffer of the last frame. Its memory is reused for the next frame if the channel has finished sending
        /// it.
        fileprivate var spareBuffer = ByteBuffer()
        /// The buffer of the last checksum frame, which is reused in the same way; `nil` until the first is sent.
        fileprivate var checksumBuffer: ByteBuffer?
        fileprivate var largeFrame: OutgoingLargeFrame?
        /// The number of parts of the large frame that were passed to the channel but not yet accepted by the kernel.
        fileprivate var unsentPartCount = 0
        /// Whether `sendQueuedMessages` is running.
        fileprivate var isSending = false
        /// Whether the kernel accepted a part while `sendQueuedMessages` was running.
        fileprivate var hasSentPart = false

        /// The number of messages that were taken out of the queue and not yet sent.
        var remainingMessageCount: Int { waiting.count - position }
    }

    /// The maximum number of a large message's parts that may wait in the channel. It is low because small messages
    /// must wait behind those parts.
    private static let maximumUnsentParts = 2
    /// The maximum number of frames and parts written before other work on the event loop gets its turn.
    private static let maximumWritesPerTurn = 16
    private static let maximumSpareBytes: Int = 16 << 10

    /// Sends an encoded frame, such as a hello or a ping, bypassing the outbox. Drops the frame if the connection is
    /// closed.
    func sendImmediately(_ frame: ByteBuffer, count: Int = 1) {
        guard !isClosed else { return }
        keepAlive.hasSent = true
        for _ in 0..<count {
            writeChecksum(of: frame)
            channel.write(frame, promise: nil)
        }
        channel.flush()
    }

    func sendLargePings() { sendImmediately(PeerControlFrame.largePing, count: 3) }

    /// Writes the checksum frame for the frame that is written next, if this connection needs one.
    func writeChecksum(of head: ByteBuffer, _ tail: ByteBuffer? = nil) {
        guard hub.certificates == nil else { return }
        var buffer = sendState.checksumBuffer.take() ?? ByteBuffer()
        FrameChecksums.write(for: head, tail, to: &buffer)
        sendState.checksumBuffer = buffer
        channel.write(buffer, promise: nil)
    }

    /// Limits the unsent bytes that the kernel queues, because on a slow network later messages must wait behind them.
    /// On a system without `TCP_NOTSENT_LOWAT`, the kernel queues more.
    func limitKernelSendQueue() {
        channel.setOption(.tcpOption(NIOBSDSocket.Option(rawValue: TCP_NOTSENT_LOWAT)), value: 128 << 10).whenFailure {
            _ in
        }
    }

    /// Encodes and sends queued messages while the channel accepts them. The remaining messages stay queued, within the
    /// queue's limits, until the channel is writable again.
    func sendQueuedMessages() {
        guard !isClosed, isEstablished, outbox != nil, !sendState.isSending else { return }
        sendState.isSending = true
        var writeCount = 0
        repeat {
            sendState.hasSentPart = false
            while !isClosed, channel.isWritable, writeCount < Self.maximumWritesPerTurn {
                let hasWritten = writeMessages()
                guard writePart() || hasWritten else { break }
                writeCount += 1
                // With TLS, the channel's writability reflects only the data that has been flushed.
                channel.flush()
            }
        } while sendState.hasSentPart && writeCount < Self.maximumWritesPerTurn
        sendState.isSending = false
        if writeCount == Self.maximumWritesPerTurn {
            channel.eventLoop.assumeIsolated().execute { self.sendQueuedMessages() }
        }
    }

    /// Writes one frame of small messages. Returns `false` if none is queued.
    private func writeMessages() -> Bool {
        guard let outbox else { return false }
        if sendState.position == sendState.waiting.count {
            (sendState.waiting, sendState.position) = (outbox.take(), 0)
        }
        let start = sendState.position
        var frame: ByteBuffer = exchange(&sendState.spareBuffer, with: ByteBuffer())
        defer { if frame.capacity <= Self.maximumSpareBytes { sendState.spareBuffer = frame } }
        guard let estimatedBytes = PeerCodec.write(sendState.waiting, from: &sendState.position, to: &frame) else {
            return false
        }
        let messages = sendState.position - start
        outbox.release(estimatedBytes + messages * MemoryLayout<PeerMessage>.stride)
        keepAlive.hasSent = true
        if sendState.waiting[start..<sendState.position].allSatisfy(\.isQuiet) {
            frame.setInteger(PeerFrameKind.quietMessages.rawValue, at: frame.readerIndex + PeerCodec.prefixLength - 1)
        } else {
            keepAlive.hasCarriedMessages = true
        }
        hub.countSent(frames: 1, bytes: frame.readableBytes, messages: messages)
        writeChecksum(of: frame)
        channel.write(frame, promise: nil)
        return true
    }

    /// Writes the next part of a large message. Returns `false` if none is queued, or too many parts are still unsent.
    private func writePart() -> Bool {
        guard let outbox, sendState.unsentPartCount < Self.maximumUnsentParts else { return false }
        if sendState.largeFrame == nil {
            guard let message = outbox.takeLarge() else { return false }
            encodeLarge(message)
            return true
        }
        guard let piece = sendState.largeFrame?.takeNextPiece(), let largeFrame = sendState.largeFrame else {
            return false
        }
        let header = piece.encodeHeader(allocator: channel.allocator)
        writeChecksum(of: header, piece.part)
        channel.write(header, promise: nil)
        sendState.unsentPartCount += 1
        channel.write(piece.part).assumeIsolated().whenComplete { _ in self.partWasSent() }
        keepAlive.hasSent = true
        keepAlive.hasCarriedMessages = true
        hub.countSent(
            frames: 1, bytes: header.readableBytes + piece.part.readableBytes,
            messages: largeFrame.isFinished ? 1 : 0)
        if largeFrame.isFinished {
            sendState.largeFrame = nil
            outbox.releaseLarge()
        }
        return true
    }

    /// Encodes a large message on another thread, because copying a large value takes so long that peers would consider
    /// this node down.
    private func encodeLarge(_ message: PeerMessage) {
        let allocator = channel.allocator
        hub.runInBackground {
            var position = 0
            return PeerCodec.frame(of: [message], from: &position, allocator: allocator)?.buffer
        } then: { [self] frame in
            guard !isClosed, let frame else { return }
            sendState.largeFrame = OutgoingLargeFrame(frame)
            sendQueuedMessages()
        }
    }

    private func partWasSent() {
        sendState.unsentPartCount = max(0, sendState.unsentPartCount - 1)
        if sendState.isSending { sendState.hasSentPart = true } else { sendQueuedMessages() }
    }
}
