internal import KVPeers
internal import NIOCore

/// The small messages that a busy link cannot send yet. They are queued by flow (`PeerMessage.Flow`), and the flows are
/// served round-robin, so a burst in one partition does not delay other partitions. No message is queued twice.
struct PeerBacklog: Sendable {
    private var queues: [PeerMessage.Flow: CircularBuffer<QueuedMessage>] = [:]
    /// The flows that have messages, in the order of their next turns.
    private var flowOrder = CircularBuffer<PeerMessage.Flow>()
    private var identities: Set<MessageIdentity> = []
    private(set) var bytes: Int = 0
    private(set) var count: Int = 0

    var isEmpty: Bool { count == 0 }

    func contains(_ flow: PeerMessage.Flow) -> Bool { !isEmpty && queues[flow] != nil }
    func contains(_ identity: MessageIdentity) -> Bool { identities.contains(identity) }

    mutating func append(_ queued: QueuedMessage) {
        let flow = queued.message.flow
        if queues[flow] == nil { flowOrder.append(flow) }
        queues[flow, default: CircularBuffer()].append(queued)
        if let identity = queued.identity { identities.insert(identity) }
        bytes += queued.memoryBytes
        count += 1
    }

    /// Removes about `limit` bytes of messages from the next flow. Unless the backlog is empty, it removes at least one
    /// message.
    mutating func takeFromNextFlow(limit: Int) -> [QueuedMessage] {
        guard let flow = flowOrder.popFirst(), var queue = queues.removeValue(forKey: flow) else { return [] }
        var taken: [QueuedMessage] = []
        let target = bytes - limit
        while bytes > target, let queued = queue.popFirst() {
            if let identity = queued.identity { identities.remove(identity) }
            bytes -= queued.memoryBytes
            taken.append(queued)
        }
        count -= taken.count
        if !queue.isEmpty {
            queues[flow] = queue
            flowOrder.append(flow)
        }
        // Releases the memory of a burst.
        if isEmpty, identities.capacity > 8_192 { identities = [] }
        return taken
    }
}
