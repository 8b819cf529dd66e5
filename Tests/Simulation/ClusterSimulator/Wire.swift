@testable import KVTransport
import KVPeers

/// A connection's limited bandwidth. It drains the transport's real outbox as `PeerConnection` does, alternating
/// between a frame of small messages and a piece of a large one.
final class Wire {
    private let outbox: PeerOutbox
    private let bytesPerSecond: UInt64
    private let time: Timeline
    private let deliver: ([PeerMessage], _ bytes: Int) -> Void
    private var large: (message: PeerMessage, bytesLeft: Int)?
    /// When the bytes that the operating system has accepted will have been sent.
    private var idleAt: UInt64 = 0
    private var isScheduled = false

    /// The capacity of the channel's and the socket's buffers. Nothing overtakes these bytes, and the outbox counts
    /// them as sent.
    private static let bufferBytes = 256 << 10

    init(bytesPerSecond: UInt64, time: Timeline, deliver: @escaping ([PeerMessage], _ bytes: Int) -> Void) {
        let settings = PeerNetworkSettings()
        outbox = PeerOutbox(
            maximumBytes: settings.maximumQueueBytes, maximumLargeBytes: settings.maximumLargeQueueBytes)
        outbox.open()
        self.bytesPerSecond = bytesPerSecond
        self.time = time
        self.deliver = deliver
    }

    func send(_ messages: [PeerMessage]) {
        _ = outbox.append(messages)
        if !isScheduled { drain() }
    }

    func tick() { outbox.tick() }

    private func drain() {
        let buffered = duration(of: Self.bufferBytes)
        while time.remaining(until: idleAt) <= buffered {
            let hasWritten = writeMessages()
            guard writePiece() || hasWritten else { return isScheduled = false }
        }
        isScheduled = true
        time.after(time.remaining(until: idleAt) - buffered) { [weak self] in self?.drain() }
    }

    private func writeMessages() -> Bool {
        let messages = outbox.take()
        outbox.release(messages.reduce(0) { $0 + PeerOutbox.memoryBytes(of: $1) })
        if !messages.isEmpty { write(messages, bytes: messages.reduce(0) { $0 + PeerCodec.length(of: $1) }) }
        return !messages.isEmpty
    }

    private func writePiece() -> Bool {
        large = large ?? outbox.takeLarge().map { ($0, PeerCodec.length(of: $0)) }
        guard let (message, left) = large else { return false }
        let isLast = left <= PeerPiece.maximumPartBytes
        write(isLast ? [message] : [], bytes: min(left, PeerPiece.maximumPartBytes))
        large = isLast ? nil : (message, left - PeerPiece.maximumPartBytes)
        if isLast { outbox.releaseLarge() }
        return true
    }

    private func write(_ messages: [PeerMessage], bytes: Int) {
        idleAt = max(idleAt, time.now) + duration(of: bytes)
        time.after(time.remaining(until: idleAt)) { [deliver] in deliver(messages, bytes) }
    }

    private func duration(of bytes: Int) -> UInt64 { UInt64(bytes) * 1_000_000 / bytesPerSecond }
}
