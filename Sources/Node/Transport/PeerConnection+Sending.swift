internal import KVPeers
internal import Glibc
internal import KVProtocols
internal import NIOCore

/// The sending side: small messages share frames, and the pieces of large messages are interleaved with those frames.
extension PeerConnection {
    struct Sending {
        fileprivate var waiting: [PeerMessage] = []
        fileprivate var position = 0
        /// The buffer of the last frame. Its memory is reused for the next frame if the channel has finished sending
        /// it.
        fileprivate var spare = ByteBuffer()
        fileprivate var largeFrame: OutgoingLargeFrame?
        /// The number of parts of the large frame that were passed to the channel but not yet accepted by the kernel.
        fileprivate var unsent = 0
        /// Whether `drain` is running.
        fileprivate var isBusy = false
        fileprivate var hasSentPart = false

        /// The number of messages that were taken out of the queue and not yet sent.
        var left: Int { waiting.count - position }

        /// Whether a frame that must not be interrupted is partly sent, so that nothing else can be sent.
        var isInsideFrame: Bool { largeFrame?.isWhole == true }
    }

    /// The maximum number of parts of a large message in the channel, because small messages must wait behind them.
    private static let maximumUnsent = 2
    /// The maximum number of frames and parts written before other work on the event loop gets its turn.
    private static let partsPerTurn = 16
    private static let spareBytes: Int = 16 << 10

    func sendFrame(_ frame: ByteBuffer) {
        guard !isClosed, !sending.isInsideFrame else { return }
        keepAlive.hasSent = true
        channel.writeAndFlush(frame, promise: nil)
    }

    /// Limits the unsent bytes that the kernel queues, because on a slow network later messages must wait behind them.
    /// On a system without `TCP_NOTSENT_LOWAT`, the kernel queues more.
    func keepQueueShort() {
        channel.setOption(.tcpOption(NIOBSDSocket.Option(rawValue: TCP_NOTSENT_LOWAT)), value: 128 << 10).whenFailure {
            _ in
        }
    }

    /// Encodes and sends queued messages while the channel accepts them. The remaining messages stay queued, within the
    /// queue's limits, until the channel is writable again.
    func drain() {
        guard !isClosed, isEstablished, outbox != nil, !sending.isBusy else { return }
        sending.isBusy = true
        var parts = 0
        repeat {
            sending.hasSentPart = false
            while !isClosed, channel.isWritable, parts < Self.partsPerTurn {
                let hasWritten = sending.isInsideFrame ? false : writeMessages()
                guard writePart() || hasWritten else { break }
                parts += 1
                // With TLS, the channel's writability reflects only the data that has been flushed.
                channel.flush()
            }
        } while sending.hasSentPart && parts < Self.partsPerTurn
        sending.isBusy = false
        if parts == Self.partsPerTurn { channel.eventLoop.assumeIsolated().execute { self.drain() } }
    }

    /// Writes one frame of small messages. Returns `false` if none is queued.
    private func writeMessages() -> Bool {
        guard let outbox else { return false }
        if sending.position == sending.waiting.count {
            (sending.waiting, sending.position) = (outbox.take(), 0)
        }
        let start = sending.position
        var frame: ByteBuffer = exchange(&sending.spare, with: ByteBuffer())
        defer { if frame.capacity <= Self.spareBytes { sending.spare = frame } }
        guard let measured = PeerCodec.write(sending.waiting, from: &sending.position, to: &frame) else { return false }
        let messages = sending.position - start
        outbox.release(measured + messages * MemoryLayout<PeerMessage>.stride)
        keepAlive.hasSent = true
        keepAlive.hasCarriedMessages = true
        hub.countTraffic(sentFrames: 1, bytes: frame.readableBytes, messages: messages)
        channel.write(frame, promise: nil)
        return true
    }

    /// Writes the next part of a large message. Returns `false` if none is queued, or too many parts are still unsent.
    private func writePart() -> Bool {
        guard let outbox, sending.unsent < Self.maximumUnsent else { return false }
        if sending.largeFrame == nil {
            guard let message = outbox.takeLarge() else { return false }
            encodeLarge(message)
            return true
        }
        guard let buffers = sending.largeFrame?.next(allocator: channel.allocator), let last = buffers.last,
            let largeFrame = sending.largeFrame
        else { return false }
        for buffer in buffers.dropLast() { channel.write(buffer, promise: nil) }
        sending.unsent += 1
        channel.write(last).assumeIsolated().whenComplete { _ in self.partWasSent() }
        keepAlive.hasSent = true
        keepAlive.hasCarriedMessages = true
        hub.countTraffic(
            sentFrames: !largeFrame.isWhole || largeFrame.isFinished ? 1 : 0,
            bytes: buffers.reduce(0) { $0 + $1.readableBytes },
            messages: largeFrame.isFinished ? 1 : 0)
        if largeFrame.isFinished {
            sending.largeFrame = nil
            outbox.releaseLarge()
        }
        return true
    }

    /// Encodes a large message on another thread, because copying a large value takes so long that peers would consider
    /// this node down.
    private func encodeLarge(_ message: PeerMessage) {
        let allocator = channel.allocator
        hub.inBackground {
            var position = 0
            return PeerCodec.frame(of: [message], from: &position, allocator: allocator)?.buffer
        } then: { [self] frame in
            guard !isClosed, let frame else { return }
            sending.largeFrame = OutgoingLargeFrame(frame, isWhole: hub.level < ClusterLevel.pieces)
            drain()
        }
    }

    private func partWasSent() {
        sending.unsent = max(0, sending.unsent - 1)
        if sending.isBusy { sending.hasSentPart = true } else { drain() }
    }
}
