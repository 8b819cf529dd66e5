internal import KVPeers
internal import KVProtocols
internal import KVReplication

/// The messages that are sent in pieces, one message at a time. On a slow link, sending such a message takes longer
/// than any resend timeout, so the queue drops duplicates and superseded messages.
struct LargeMessageQueue: Sendable {
    /// The number of ticks for which a sent message is remembered, so that duplicates are dropped. A resend that was
    /// triggered while the message was in the network, or was being decoded or stored, arrives within this time.
    static let sentRetentionTicks: Int = 30

    private var waiting: [QueuedMessage] = []
    private var inTransit: QueuedMessage?
    private var recentlySent: [(identity: MessageIdentity, ticksLeft: Int)] = []
    /// The memory use of the queued messages, including the one in transit.
    private(set) var bytes: Int = 0

    var count: Int { waiting.count + (inTransit == nil ? 0 : 1) }
    var isEmpty: Bool { count == 0 }
    var canStartNext: Bool { inTransit == nil && !waiting.isEmpty }

    /// Whether the message is waiting, in transit or was just sent.
    func contains(_ identity: MessageIdentity) -> Bool {
        inTransit?.identity == identity || waiting.contains { $0.identity == identity }
            || recentlySent.contains { $0.identity == identity }
    }

    /// Whether `message` is an `apply` that refers to a transaction record that is waiting or in transit in this queue.
    /// Such a message must not overtake that record.
    func holdsPrerequisite(of message: PeerMessage) -> Bool {
        guard !isEmpty, case .machine(let partition, let header, .apply(let sequences, _)) = message else {
            return false
        }
        let isPrerequisite: (QueuedMessage) -> Bool = { queued in
            guard case .machine(partition, _, .register(let register)) = queued.message else { return false }
            return register.version >= Version(ballot: header.ballot, sequence: sequences.upperBound)
        }
        return inTransit.map(isPrerequisite) == true || waiting.contains(where: isPrerequisite)
    }

    /// Removes the waiting messages that the message with this identity supersedes.
    mutating func remove(supersededBy identity: MessageIdentity) {
        waiting.removeAll { queued in
            guard let older = queued.identity, identity.supersedes(older) else { return false }
            bytes -= queued.memoryBytes
            return true
        }
    }

    mutating func append(_ queued: QueuedMessage) {
        waiting.append(queued)
        bytes += queued.memoryBytes
    }

    /// Starts sending the next message and returns it; `nil` if none is waiting or a message is still in transit.
    mutating func startNext() -> PeerMessage? {
        guard canStartNext else { return nil }
        inTransit = waiting.removeFirst()
        return inTransit?.message
    }

    /// Records that the message in transit has been sent.
    mutating func markSent() {
        guard let queued = inTransit.take() else { return }
        bytes -= queued.memoryBytes
        if let identity = queued.identity { recentlySent.append((identity, Self.sentRetentionTicks)) }
    }

    /// Ages the list of sent messages. A message must eventually be allowed to be sent again, because its recipient may
    /// have dropped it.
    mutating func tick() {
        for index in recentlySent.indices { recentlySent[index].ticksLeft -= 1 }
        recentlySent.removeAll { $0.ticksLeft <= 0 }
    }
}
