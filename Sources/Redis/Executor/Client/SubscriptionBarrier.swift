import KVRedisCommands

/// Holds back writes until the executor knows the subscriptions that were made before them. Subscriptions travel in the
/// `Lane` for reads, so a PUBLISH could otherwise overtake a SUBSCRIBE of another connection.
final class SubscriptionBarrier {
    /// One announcement of subscriptions to the executor, and the writes that arrived between it and the next
    /// announcement.
    final class Ticket {
        fileprivate let expiresAt: UInt64
        fileprivate var writes: [Submission] = []
        var isAnnounced: Bool = false

        fileprivate init(expiresAt: UInt64) { self.expiresAt = expiresAt }
    }

    private let lane: Lane
    private var tickets: [Ticket] = []

    init(before lane: Lane) { self.lane = lane }

    var isIdle: Bool { tickets.isEmpty }

    /// Adds a ticket for an announcement. Later writes wait until the ticket's `isAnnounced` is set, or the ticket
    /// expires.
    func addTicket(until expiresAt: UInt64) -> Ticket {
        let ticket: Ticket = Ticket(expiresAt: expiresAt)
        tickets.append(ticket)
        return ticket
    }

    func add(_ write: Submission) {
        if let last = tickets.last { last.writes.append(write) } else { lane.add(write) }
    }

    func advance(now: UInt64) {
        guard !tickets.isEmpty else { return }
        let count: Int = tickets.prefix { $0.isAnnounced || now >= $0.expiresAt }.count
        for ticket in tickets[..<count] { exchange(&ticket.writes, with: []).forEach(lane.add) }
        tickets.removeFirst(count)
    }
}
