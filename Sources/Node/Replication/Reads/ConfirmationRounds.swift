/// The numbered rounds in which members confirm that they still accept a leader's ballot (rule 4 of
/// docs/maintainers/protocol.md). The rounds are also the leader's heartbeats. Times are in milliseconds.
struct ConfirmationRounds: Sendable {
    private var lastSentRound: UInt64 = 0
    private var heartbeatSentAt: UInt64
    /// The last round to which each member responded.
    private var respondedRounds: [UInt64]
    /// Whether the next round has been requested.
    private(set) var isRoundRequested = false
    /// The last round that a read quorum confirmed.
    private(set) var confirmedRound: UInt64 = 0
    private(set) var confirmedAt: UInt64

    init(memberCount: Int, now: UInt64) {
        respondedRounds = [UInt64](repeating: 0, count: memberCount)
        heartbeatSentAt = now
        confirmedAt = now
    }

    var nextRound: UInt64 { lastSentRound + 1 }

    func isHeartbeatDue(now: UInt64, interval: UInt64) -> Bool { now >= heartbeatSentAt + interval }

    func lastRound(respondedBy member: Int) -> UInt64 { respondedRounds[member] }

    /// Whether the round has been sent or requested. Operations may wait only for such rounds, because any other round
    /// might never be sent.
    func isScheduled(_ round: UInt64) -> Bool { round <= (isRoundRequested ? nextRound : lastSentRound) }

    /// Requests a round that starts after this call, and returns its number.
    @discardableResult
    mutating func requestRound() -> UInt64 {
        isRoundRequested = true
        return nextRound
    }

    mutating func resendSoon() { heartbeatSentAt = 0 }

    /// Starts the next round, counts the leader's own response, and returns the round's number.
    /// - Parameters:
    ///   - leader: the leader's index in the electorate.
    ///   - isHeartbeat: whether every member gets the round.
    mutating func beginRound(leader: Int?, now: UInt64, isHeartbeat: Bool = true) -> UInt64 {
        isRoundRequested = false
        lastSentRound += 1
        if isHeartbeat { heartbeatSentAt = now }
        if let leader { respondedRounds[leader] = lastSentRound }
        return lastSentRound
    }

    /// Records a member's response. Returns `false`, and ignores the response, if the round was never sent.
    mutating func recordResponse(_ round: UInt64, by member: Int, electorate: Electorate, now: UInt64) -> Bool {
        guard round <= lastSentRound else { return false }
        respondedRounds[member] = max(respondedRounds[member], round)
        if round > confirmedRound, electorate.isReadQuorum(members(thatResponded: round)) {
            confirmedRound = round
            confirmedAt = now
        }
        return true
    }

    /// Whether `confirmedRound` was sent, and enough of the current members have responded to it.
    func hasQuorum(in electorate: borrowing Electorate) -> Bool {
        confirmedRound <= lastSentRound
            && electorate.memberCount(members(thatResponded: confirmedRound)) >= electorate.readQuorumSize
    }

    /// The members that responded to this round or a later one.
    private func members(thatResponded round: UInt64) -> Electorate.Set {
        var set: Electorate.Set = 0
        for (index, responded) in respondedRounds.enumerated() where responded >= round {
            set |= Electorate.bit(at: index)
        }
        return set
    }

    func checkInvariants(electorate: Electorate) -> [String] {
        var check = Invariants()
        check.require(respondedRounds.count == electorate.nodes.count, else: "the membership changed under a leader")
        var confirming: Electorate.Set = 0
        for index in respondedRounds.indices {
            check.require(respondedRounds[index] <= lastSentRound, else: "member \(index) answered an unsent round")
            if respondedRounds[index] >= confirmedRound { confirming |= Electorate.bit(at: index) }
        }
        check.require(
            electorate.isReadQuorum(confirming), else: "round \(confirmedRound) is confirmed without a quorum")
        return check.violations
    }
}
