import KVOperations

/// The messages that wait for an executor's worker thread. Times are in milliseconds.
struct DeferredMessages {
    private final class Poll {
        let due: UInt64
        var reply: ((ApplicationReply) -> Void)?

        init(due: UInt64, reply: @escaping (ApplicationReply) -> Void) { (self.due, self.reply) = (due, reply) }
    }

    private var deliveries: [() -> Void] = []
    private var polls: [Poll] = []

    mutating func add(_ deliver: @escaping () -> Void) { deliveries.append(deliver) }

    /// - Parameter deliver: is called even if the poll was rejected, which keeps its listener's session alive.
    mutating func addPoll(
        now: UInt64, reply: @escaping (ApplicationReply) -> Void,
        deliver: @escaping (_ reply: @escaping (ApplicationReply) -> Void) -> Void
    ) {
        let poll: Poll = Poll(due: now + Listeners.pollMilliseconds, reply: reply)
        polls.append(poll)
        add { deliver(poll.reply.take() ?? { _ in }) }
    }

    /// A listener whose poll timed out would take the leader for lost, and tell its Sentinel clients so.
    mutating func rejectOverduePolls(now: UInt64) {
        while let poll = polls.first, now >= poll.due { polls.removeFirst().reply.take()?(.refused(.overloaded)) }
    }

    mutating func removeAll() -> [() -> Void] {
        polls = []
        return exchange(&deliveries, with: [])
    }
}
