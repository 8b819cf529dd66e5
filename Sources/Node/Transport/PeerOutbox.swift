internal import KVPeers
internal import KVSystem
internal import Synchronization

/// The messages that are queued for one peer. Any thread fills the outbox, and the event loop drains it.
///
/// Heartbeats must neither wait behind data nor be dropped because data fills the queue, or leaders could not show that
/// they are alive. The *ready queue*, which is sent next, therefore holds the heartbeats and only a little data. The
/// remaining data waits in a `PeerBacklog` or a `LargeMessageQueue`. The protocol tolerates messages that arrive out of
/// order.
final class PeerOutbox: Sendable {
    /// The size in bytes from which a message is treated as large.
    static let largeMessageThreshold = PeerCodec.targetFrameLength
    /// The size in bytes from which a response to an election candidate is treated as large. It is lower than
    /// `largeMessageThreshold`, because duplicates of these responses would saturate a slow link.
    private static let largeElectionResponseThreshold: Int = 16 << 10
    /// How much data may be queued ahead of an urgent message, such as a heartbeat. Sending that much data takes a
    /// tenth of a second at 10 Mbit/s.
    private static let maximumReadyBytes: Int = 128 << 10
    private static let backlogBatchBytes: Int = 64 << 10

    private struct State {
        /// The ready queue: the messages that are sent next.
        var readyMessages: [PeerMessage] = []
        /// The size of `readyMessages`, and of messages that were taken and not yet released.
        var readyBytes = 0
        var backlog = PeerBacklog()
        var largeQueue = LargeMessageQueue()
        var isOpen = false
        /// Whether the event loop will check the outbox anyway, so that `append` need not request a wake-up.
        var isWakeUpPending = false
    }

    private let state = Mutex(State())
    private let maximumBytes: Int
    private let maximumLargeBytes: Int

    init(maximumBytes: Int, maximumLargeBytes: Int) {
        self.maximumBytes = maximumBytes
        self.maximumLargeBytes = maximumLargeBytes
    }

    var isHalfFull: Bool {
        state.locked {
            $0.readyBytes + $0.backlog.bytes >= maximumBytes / 2 || $0.largeQueue.bytes >= maximumLargeBytes / 2
        }
    }

    /// The memory use of a queued message: its array element and its content.
    static func memoryBytes(of message: PeerMessage) -> Int {
        MemoryLayout<PeerMessage>.stride + PeerCodec.length(of: message)
    }

    /// Appends the messages that fit, and drops the rest.
    /// - Returns: whether the caller must wake the event loop, and the number of dropped messages.
    func append(_ messages: [PeerMessage]) -> (wake: Bool, dropped: Int) {
        var sizer = PeerSizer()
        for index in messages.indices { sizer.put(messages, at: index) }
        let totalBytes: Int = sizer.count + messages.count * MemoryLayout<PeerMessage>.stride
        return state.locked { state in
            guard state.isOpen else { return (false, messages.count) }
            var dropped = 0
            if state.readyBytes + totalBytes <= min(Self.maximumReadyBytes, maximumBytes), state.backlog.isEmpty,
                state.largeQueue.isEmpty,
                totalBytes < Self.largeElectionResponseThreshold || !messages.contains(where: \.isElectionResponse)
            {
                if state.readyMessages.isEmpty {
                    state.readyMessages = messages
                } else {
                    state.readyMessages += messages
                }
                state.readyBytes += totalBytes
            } else {
                for message in messages where !append(message, to: &state) { dropped += 1 }
            }
            let wake =
                !state.isWakeUpPending
                && !(state.readyMessages.isEmpty && state.backlog.isEmpty && state.largeQueue.isEmpty)
            if wake { state.isWakeUpPending = true }
            return (wake, dropped)
        }
    }

    /// Queues one message. Returns `false` if the message is dropped for lack of space. Skipping a duplicate returns
    /// `true`.
    private func append(_ message: PeerMessage, to state: inout State) -> Bool {
        let queued = QueuedMessage(
            message: message, memoryBytes: PeerOutbox.memoryBytes(of: message), identity: message.identity)
        if let identity = queued.identity { state.largeQueue.remove(supersededBy: identity) }
        let isLarge: Bool =
            queued.memoryBytes
            >= (message.isElectionResponse ? Self.largeElectionResponseThreshold : Self.largeMessageThreshold)
        if isLarge || state.largeQueue.holdsPrerequisite(of: message) {
            if let identity = queued.identity, state.largeQueue.contains(identity) { return true }
            guard queued.memoryBytes <= PeerCodec.maximumFrameLength,
                state.largeQueue.isEmpty || state.largeQueue.bytes + queued.memoryBytes <= maximumLargeBytes
            else { return false }
            state.largeQueue.append(queued)
        } else if message.isUrgent
            || state.readyBytes + queued.memoryBytes <= Self.maximumReadyBytes && !state.backlog.contains(message.flow)
        {
            guard state.readyBytes + queued.memoryBytes <= maximumBytes else { return false }
            appendToReadyQueue(queued, in: &state)
        } else {
            if let identity = queued.identity, state.backlog.contains(identity) { return true }
            guard state.readyBytes + state.backlog.bytes + queued.memoryBytes <= maximumBytes else { return false }
            state.backlog.append(queued)
        }
        return true
    }

    private func appendToReadyQueue(_ queued: QueuedMessage, in state: inout State) {
        guard state.largeQueue.isEmpty || !queued.message.mustNotOvertake else {
            return state.largeQueue.append(queued)
        }
        state.readyMessages.append(queued.message)
        state.readyBytes += queued.memoryBytes
    }

    /// Takes the next small messages. If none are waiting, the next `append` wakes the event loop.
    func take() -> [PeerMessage] {
        state.locked { state in
            let target = state.readyBytes + Self.backlogBatchBytes
            while !state.backlog.isEmpty, state.readyBytes < target {
                for queued in state.backlog.takeFromNextFlow(limit: target - state.readyBytes) {
                    appendToReadyQueue(queued, in: &state)
                }
            }
            if state.readyMessages.isEmpty, !state.largeQueue.canStartNext { state.isWakeUpPending = false }
            return exchange(&state.readyMessages, with: [])
        }
    }

    /// Takes the next large message; its space stays reserved until `releaseLarge`.
    func takeLarge() -> PeerMessage? { state.locked { $0.largeQueue.startNext() } }

    /// Frees the space of messages that were taken and have been sent.
    func release(_ bytes: Int) {
        state.locked { $0.readyBytes = max(0, $0.readyBytes - bytes) }
    }

    /// Removes the large message that was taken and has been sent.
    func releaseLarge() { state.locked { $0.largeQueue.markSent() } }

    /// Gradually forgets which large messages were sent, so that they are no longer skipped as duplicates. Call it
    /// about every 50 ms.
    func tick() { state.locked { $0.largeQueue.tick() } }

    func open() {
        state.locked { $0 = State(isOpen: true) }
    }

    /// Drops all messages that are waiting or only partly sent, and returns their number.
    func close() -> Int {
        let waiting = state.locked { state in
            let previous = state
            state = State()
            return previous
        }
        return waiting.readyMessages.count + waiting.backlog.count + waiting.largeQueue.count
    }
}
