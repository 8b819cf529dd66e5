/// Limits how much is resent to a member with unacknowledged requests. A member that responds gets a large window (the
/// number of messages per round), and a silent member gets fewer resends, less often.
///
/// An open connection loses nothing, so a member that is connected but silent is either busy, or cannot store records
/// because its disk is full. Resending everything to it four times a second would take network and CPU time that the
/// other members need. After a round without any response, the window drops to its minimum and the interval doubles.
/// Responses double the window, as after a TCP timeout (RFC 5681).
struct ResendWindow: Hashable, Sendable {
    static let maximumWindow = 256
    private static let minimumWindow = 4
    /// The limit for the total size of the values in one round; a single larger value is still sent.
    private static let maximumBytes = 4 << 20
    /// The maximum interval between rounds, as a multiple of the minimum interval.
    private static let maximumIntervalFactor: UInt64 = 8

    private var window = ResendWindow.maximumWindow
    private var interval: UInt64 = 0
    private var nextRoundAt: UInt64 = 0
    private var hasResponded = true

    /// The remaining budget of a round.
    struct Budget {
        fileprivate(set) var messages: Int
        fileprivate var bytes: Int
        fileprivate(set) var isUsed = false

        fileprivate init(messages: Int, bytes: Int) {
            self.messages = messages
            self.bytes = bytes
        }

        var hasRemaining: Bool { messages > 0 && bytes > 0 }

        mutating func spend(_ byteCount: Int) {
            isUsed = true
            messages -= 1
            bytes -= byteCount
        }
    }

    /// Records that the member responded to a request to store something.
    mutating func recordResponse() { hasResponded = true }

    /// Whether the member did not respond to the previous round of resends, and has not responded to the latest round
    /// yet.
    var isSilent: Bool { !hasResponded && window == ResendWindow.minimumWindow }

    /// Returns how much may be resent now.
    func budget(now: UInt64) -> Budget {
        guard hasResponded || now >= nextRoundAt else { return Budget(messages: 0, bytes: 0) }
        return Budget(messages: hasResponded ? doubledWindow : window, bytes: ResendWindow.maximumBytes)
    }

    /// Ends a round in which something was resent.
    mutating func endRound(now: UInt64, minimumInterval: UInt64) {
        if hasResponded {
            window = doubledWindow
            interval = minimumInterval
        } else {
            window = ResendWindow.minimumWindow
            interval = min(max(interval, minimumInterval) * 2, minimumInterval * ResendWindow.maximumIntervalFactor)
        }
        hasResponded = false
        nextRoundAt = now + interval
    }

    private var doubledWindow: Int { min(window * 2, ResendWindow.maximumWindow) }
}

/// One round of resending, to several members together.
struct ResendRound {
    private var budgets: [ResendWindow.Budget]
    /// The members whose budget for this round is not used up.
    private(set) var membersWithBudget: Electorate.Set = 0

    init(_ peers: [PeerProgress], among members: Electorate.Set, now: UInt64) {
        budgets = peers.map { $0.resendWindow.budget(now: now) }
        for index in budgets.indices where budgets[index].hasRemaining {
            membersWithBudget |= members & (1 << Electorate.Set(index))
        }
    }

    /// Records that a message with this many bytes of values was sent to `members`.
    mutating func spend(_ bytes: Int, on members: Electorate.Set) {
        for index in budgets.indices {
            let bit: Electorate.Set = 1 << Electorate.Set(index)
            guard members & bit != 0 else { continue }
            budgets[index].spend(bytes)
            if !budgets[index].hasRemaining { membersWithBudget &= ~bit }
        }
    }

    func end(_ peers: inout [PeerProgress], now: UInt64, minimumInterval: UInt64) {
        for index in budgets.indices where budgets[index].isUsed {
            peers[index].resendWindow.endRound(now: now, minimumInterval: minimumInterval)
        }
    }
}
