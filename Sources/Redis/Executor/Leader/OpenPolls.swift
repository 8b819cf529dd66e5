import KVOperations

/// Tracks the listeners' polls for events, and rejects those that are not served in time. A poll has to wait while a
/// job on the worker thread owns the listeners' sessions. Without the rejection, the poll could time out. Its listener
/// would then consider the leader down, and report that to its Sentinel clients.
struct OpenPolls {
    private final class Poll {
        let listenerID: UInt64
        /// When the poll is rejected, in milliseconds.
        let deadline: UInt64
        var reply: ((ApplicationReply) -> Void)?

        init(listenerID: UInt64, deadline: UInt64, reply: @escaping (ApplicationReply) -> Void) {
            self.listenerID = listenerID
            self.deadline = deadline
            self.reply = reply
        }
    }

    /// The latest poll of each listener, oldest first.
    private var polls: [Poll] = []

    /// Tracks a poll. Returns a wrapper of `reply` that does nothing once the poll has been rejected.
    mutating func track(_ reply: @escaping (ApplicationReply) -> Void, of listenerID: UInt64, now: UInt64) -> (
        ApplicationReply
    ) -> Void {
        let poll: Poll = Poll(listenerID: listenerID, deadline: now + 2 * Listeners.pollMilliseconds, reply: reply)
        polls.removeAll { $0.listenerID == listenerID }
        polls.append(poll)
        return { poll.reply.take()?($0) }
    }

    mutating func rejectOverdue(now: UInt64) {
        while let poll = polls.first, now >= poll.deadline { polls.removeFirst().reply.take()?(.rejected(.overloaded)) }
    }
}
