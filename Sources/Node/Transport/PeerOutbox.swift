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
    static let largeLength = PeerCodec.targetFrameLength
    /// The size in bytes from which a response to a candidate is treated as large. It is lower than `largeLength`,
    /// because duplicates of these responses would saturate a slow link.
    private static let largeElectionLength: Int = 16 << 10
    /// How much data may be queued ahead of an urgent message. Sending it takes a tenth of a second at 10 Mbit/s.
    private static let readyBytes: Int = 128 << 10
    private static let turnBytes: Int = 64 << 10

    private struct State {
        /// The ready queue: the messages that are sent next.
        var messages: [PeerMessage] = []
        /// The size of `messages`, and of messages that were taken and not yet released.
        var bytes = 0
        var backlog = PeerBacklog()
        var large = LargeMessageQueue()
        var isOpen = false
        /// Whether the loop will check the queue anyway, so that the loop need not be woken.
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
        state.locked { $0.bytes + $0.backlog.bytes >= maximumBytes / 2 || $0.large.bytes >= maximumLargeBytes / 2 }
    }

    /// The memory use of a queued message: its array element and its content.
    static func cost(of message: PeerMessage) -> Int {
        MemoryLayout<PeerMessage>.stride + PeerCodec.length(of: message)
    }

    /// Appends the messages that fit, and drops the rest.
    /// - Returns: whether the caller must wake the event loop, and the number of dropped messages.
    func append(_ messages: [PeerMessage]) -> (wake: Bool, dropped: Int) {
        var cost = 0
        for message in messages { cost += PeerOutbox.cost(of: message) }
        return state.locked { state in
            guard state.isOpen else { return (false, messages.count) }
            var dropped = 0
            if state.bytes + cost <= min(Self.readyBytes, maximumBytes), state.backlog.isEmpty, state.large.isEmpty,
                cost < Self.largeElectionLength || !messages.contains(where: \.isForElection)
            {
                if state.messages.isEmpty { state.messages = messages } else { state.messages += messages }
                state.bytes += cost
            } else {
                for message in messages where !append(message, to: &state) { dropped += 1 }
            }
            let wake =
                !state.isWakeUpPending && !(state.messages.isEmpty && state.backlog.isEmpty && state.large.isEmpty)
            if wake { state.isWakeUpPending = true }
            return (wake, dropped)
        }
    }

    /// Queues one message. Returns `false` if the message is dropped for lack of space. Skipping a duplicate returns
    /// `true`.
    private func append(_ message: PeerMessage, to state: inout State) -> Bool {
        let queued = QueuedMessage(message: message, cost: PeerOutbox.cost(of: message), identity: message.identity)
        if let identity = queued.identity { state.large.remove(supersededBy: identity) }
        let isLarge: Bool = queued.cost >= (message.isForElection ? Self.largeElectionLength : Self.largeLength)
        if isLarge || state.large.isNeeded(by: message) {
            if let identity = queued.identity, state.large.has(identity) { return true }
            guard queued.cost <= PeerCodec.maximumFrameLength,
                state.large.isEmpty || state.large.bytes + queued.cost <= maximumLargeBytes
            else { return false }
            state.large.append(queued)
        } else if message.isUrgent
            || state.bytes + queued.cost <= Self.readyBytes && !state.backlog.has(message.flow)
        {
            guard state.bytes + queued.cost <= maximumBytes else { return false }
            makeReady(queued, in: &state)
        } else {
            if let identity = queued.identity, state.backlog.has(identity) { return true }
            guard state.bytes + state.backlog.bytes + queued.cost <= maximumBytes else { return false }
            state.backlog.append(queued)
        }
        return true
    }

    private func makeReady(_ queued: QueuedMessage, in state: inout State) {
        guard state.large.isEmpty || !queued.message.mustNotOvertake else { return state.large.append(queued) }
        state.messages.append(queued.message)
        state.bytes += queued.cost
    }

    /// Takes the next small messages. If none are waiting, the next `append` wakes the event loop.
    func take() -> [PeerMessage] {
        state.locked { state in
            let target = state.bytes + Self.turnBytes
            while !state.backlog.isEmpty, state.bytes < target {
                for queued in state.backlog.takeTurn(limit: target - state.bytes) { makeReady(queued, in: &state) }
            }
            if state.messages.isEmpty, !state.large.hasNext { state.isWakeUpPending = false }
            return exchange(&state.messages, with: [])
        }
    }

    /// Takes the next large message; its space stays reserved until `releaseLarge`.
    func takeLarge() -> PeerMessage? { state.locked { $0.large.take() } }

    /// Frees the space of messages that were taken and have been sent.
    func release(_ bytes: Int) {
        state.locked { $0.bytes = max(0, $0.bytes - bytes) }
    }

    /// Removes the large message that was taken and has been sent.
    func releaseLarge() { state.locked { $0.large.release() } }

    /// Ages the list of sent large messages. Call it about every 50 ms.
    func tick() { state.locked { $0.large.tick() } }

    func open() {
        state.locked { $0 = State(isOpen: true) }
    }

    /// Drops all messages that are waiting or only partly sent, and returns their number.
    func close() -> Int {
        let waiting = state.locked { state in
            let left = state
            state = State()
            return left
        }
        return waiting.messages.count + waiting.backlog.count + waiting.large.count
    }
}
