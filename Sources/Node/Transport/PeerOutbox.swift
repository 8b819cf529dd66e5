internal import KVProtocols
internal import KVReplication
internal import KVSystem
internal import Synchronization

/// The messages that wait for one peer. Any thread fills it, and the event loop empties it; the lock is held only for
/// as long as it takes to append or to swap an array.
///
/// Large messages have a queue of their own. Small ones must neither wait behind them nor find the queue full of them,
/// or leaders could not show that they are alive. The protocol tolerates messages that arrive out of order.
final class PeerOutbox: Sendable {
    /// The length from which on a message counts as large.
    static let largeLength = PeerCodec.targetFrameLength

    private struct State {
        var messages: [PeerMessage] = []
        /// The size of `messages`, and of messages that were taken and not yet released.
        var bytes = 0
        /// Large messages, each with its length; the first may have been taken and not yet released.
        var large: [(message: PeerMessage, cost: Int)] = []
        var isFirstTaken = false
        var isOpen = false
        /// Whether the loop will look at the queue anyway, so that it need not be woken.
        var isAwake = false

        var largeBytes: Int { large.reduce(0) { $0 + $1.cost } }
    }

    private let state = Mutex(State())
    private let maximumBytes: Int
    private let maximumLargeBytes: Int

    init(maximumBytes: Int, maximumLargeBytes: Int) {
        self.maximumBytes = maximumBytes
        self.maximumLargeBytes = maximumLargeBytes
    }

    var isHalfFull: Bool { state.locked { $0.bytes >= maximumBytes / 2 || $0.largeBytes >= maximumLargeBytes / 2 } }

    /// The memory of a waiting message: its place in the array and its content.
    static func cost(of message: PeerMessage) -> Int {
        MemoryLayout<PeerMessage>.stride + PeerCodec.length(of: message)
    }

    /// Appends the messages that fit; the rest is dropped. `wake` tells the caller to wake the loop.
    func append(_ messages: [PeerMessage]) -> (wake: Bool, dropped: Int) {
        var cost = 0
        for message in messages { cost += PeerOutbox.cost(of: message) }
        return state.locked { state in
            guard state.isOpen else { return (false, messages.count) }
            var dropped = 0
            if cost < PeerOutbox.largeLength, state.bytes + cost <= maximumBytes, state.large.isEmpty {
                if state.messages.isEmpty { state.messages = messages } else { state.messages += messages }
                state.bytes += cost
            } else {
                for message in messages where !append(message, to: &state) { dropped += 1 }
            }
            let wake = !state.isAwake && !(state.messages.isEmpty && state.large.isEmpty)
            if wake { state.isAwake = true }
            return (wake, dropped)
        }
    }

    private func append(_ message: PeerMessage, to state: inout State) -> Bool {
        let cost = PeerOutbox.cost(of: message)
        if cost >= PeerOutbox.largeLength || !state.large.isEmpty && message.isLast {
            // The message repeats one that still waits or is being sent, which is enough.
            if state.large.contains(where: { $0.message.isRepeated(by: message) }) { return true }
            guard cost <= PeerCodec.maximumFrameLength,
                state.large.isEmpty || state.largeBytes + cost <= maximumLargeBytes
            else { return false }
            state.large.append((message, cost))
            return true
        }
        guard state.bytes + cost <= maximumBytes else { return false }
        state.messages.append(message)
        state.bytes += cost
        return true
    }

    /// Swaps the waiting small messages into `messages`, which must be empty. If none are waiting, the next `append`
    /// wakes the event loop.
    func take(into messages: inout [PeerMessage]) {
        state.locked { state in
            swap(&state.messages, &messages)
            if messages.isEmpty, state.large.isEmpty || state.isFirstTaken { state.isAwake = false }
        }
    }

    /// Takes the next large message; its space stays reserved until `releaseLarge`.
    func takeLarge() -> PeerMessage? {
        state.locked { state in
            guard !state.isFirstTaken, let first = state.large.first else { return nil }
            state.isFirstTaken = true
            return first.message
        }
    }

    /// Frees the space of messages that were taken and have been sent.
    func release(_ bytes: Int) {
        state.locked { $0.bytes = max(0, $0.bytes - bytes) }
    }

    /// Removes the large message that was taken and has been sent.
    func releaseLarge() {
        state.locked { state in
            guard state.isFirstTaken, !state.large.isEmpty else { return }
            state.large.removeFirst()
            state.isFirstTaken = false
        }
    }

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
        return waiting.messages.count + waiting.large.count
    }
}

extension PeerMessage {
    /// Whether the message must not overtake others: a replica's answer may serve to confirm that all earlier messages
    /// have arrived.
    fileprivate var isLast: Bool { if case .reply(_, .replica) = self { true } else { false } }

    /// Whether another message repeats this one. Compares what identifies the records, not their values.
    fileprivate func isRepeated(by other: PeerMessage) -> Bool {
        guard case .machine(let partition, let header, let message) = self,
            case .machine(partition, header, let again) = other
        else { return false }
        return switch (message, again) {
        case (.accept(let key, let record), .accept(let otherKey, let otherRecord)),
            (.copy(let key, let record), .copy(let otherKey, let otherRecord)):
            key == otherKey && record.version == otherRecord.version
        case (.copyAll(let round, _), .copyAll(let otherRound, _)): round == otherRound
        case (.known(let round, let key, _), .known(let otherRound, let otherKey, _)):
            round == otherRound && key == otherKey
        default: false
        }
    }
}
