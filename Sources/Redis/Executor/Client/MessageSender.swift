import KVOperations
import KVProtocols
import KVRedisCommands

/// Sends messages to the executor on behalf of a listener.
final class MessageSender {
    unowned let host: any ClientHost
    let settings: DatabaseClient.Settings
    /// The IDs of cancelled blocking commands, which are sent with the next message. If that message is lost, the
    /// executor eventually wakes such a command, and the listener then cancels it again.
    var cancelledWaiters: [UInt64] = []
    /// When the leader last accepted a part of a long message.
    private(set) var partAcceptedAt: UInt64?
    private var lastUploadID: UInt64 = 0

    init(host: any ClientHost, settings: DatabaseClient.Settings) {
        self.host = host
        self.settings = settings
    }

    func send(_ body: ListenerMessage.Body, timeout: UInt64, completion: @escaping (ApplicationReply) -> Void) {
        let message: Bytes = encode(body, cancelling: exchange(&cancelledWaiters, with: []))
        guard message.count > settings.maximumUndividedBytes, case .batch(let batch) = body else {
            return host.call(message, timeout: timeout, completion: completion)
        }
        lastUploadID += 1
        let first: MessagePart = MessagePart(
            uploadID: lastUploadID, isReadBatch: batch.mode == .reads, index: 0, isLast: false, bytes: [])
        sendParts(message[...], startingWith: first, timeout: timeout, completion: completion)
    }

    private func sendParts(
        _ remaining: ArraySlice<UInt8>, startingWith next: MessagePart, timeout: UInt64,
        completion: @escaping (ApplicationReply) -> Void
    ) {
        var part: MessagePart = next
        part.bytes = Bytes(remaining.prefix(min(MessagePart.maximumBytes, settings.maximumUndividedBytes)))
        part.isLast = part.bytes.count == remaining.count
        let message: Bytes = encode(.part(part), cancelling: [])
        guard !part.isLast else { return host.call(message, timeout: timeout, completion: completion) }
        host.call(message, timeout: timeout) { [self] reply in
            // An unknown outcome counts as a rejection here, because the message has no effect without its last part.
            guard case .response = reply else { return completion(reply == .unknown ? .rejected(.timeout) : reply) }
            partAcceptedAt = host.now
            part.index += 1
            sendParts(
                remaining.dropFirst(part.bytes.count), startingWith: part, timeout: timeout, completion: completion)
        }
    }

    private func encode(_ body: ListenerMessage.Body, cancelling waiters: [UInt64]) -> Bytes {
        ListenerMessage(
            database: settings.database, listenerID: settings.listenerID, cancelledWaiters: waiters, body: body
        )
        .encoded
    }
}
