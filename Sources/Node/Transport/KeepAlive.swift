internal import NIOCore

/// Decides when one side of an established connection sends a ping, and when it considers the other side dead.
///
/// In a large cluster most connections carry no messages, and their pings dominate an idle node's CPU time. On such an
/// *idle* connection, the dialing side pings just often enough to prevent a timeout, and the accepting side pings only
/// rarely. A failed peer is still detected within `silence`, on the connection that the peer dialed.
struct KeepAlive {
    enum Action { case none, ping, idlePing, largePings, close }

    struct Intervals {
        let ping: TimeAmount
        let silence: TimeAmount

        init(_ settings: PeerNetworkSettings) {
            ping = TimeAmount(settings.ping * 3 / 4)
            silence = TimeAmount(settings.silence)
        }

        var idleDialerPing: TimeAmount { .nanoseconds(silence.nanoseconds / 2) }
        var idleAcceptorPing: TimeAmount { silence * 10 }
        var idleSilence: TimeAmount { silence * 20 }
        var largePings: TimeAmount { silence * 30 }
        /// The time without messages after which the dialing side becomes idle. It is longer than `silence`, so that a
        /// message on a dead connection always leads to a timeout.
        var dialerIdleAfter: TimeAmount { silence * 2 }
        /// The time without messages after which the accepting side becomes idle. It is longer than `dialerIdleAfter`,
        /// so that pings continue for as long as the dialing side expects them.
        var acceptorIdleAfter: TimeAmount { silence * 3 }
    }

    // Events since the last tick. The clock is read only in `tick`, not at every read and write.
    var hasReceived = false
    var hasSent = false
    var hasCarriedMessages = false
    /// Whether the accepting side's last ping announced that it will ping rarely.
    var isPeerIdle = false
    private(set) var isIdle = false

    private let isDialer: Bool
    private var receivedAt: NIODeadline
    private var sentAt: NIODeadline
    private var usedAt: NIODeadline
    private var paddedAt: NIODeadline

    init(isDialer: Bool, now: NIODeadline) {
        self.isDialer = isDialer
        receivedAt = now
        sentAt = now
        usedAt = now
        paddedAt = now
    }

    /// Returns the action to take now.
    /// - Parameters:
    ///   - mayIdle: whether all nodes support idle pings.
    ///   - isIdleRound: whether all idle connections ping in this tick, which happens once per `idleDialerPing`. Pings
    ///     cost less CPU time when they are sent together.
    mutating func tick(now: NIODeadline, _ intervals: Intervals, mayIdle: Bool, isIdleRound: Bool) -> Action {
        if hasReceived { receivedAt = now }
        if hasSent { sentAt = now }
        if hasCarriedMessages { usedAt = now }
        (hasReceived, hasSent, hasCarriedMessages) = (false, false, false)
        let wasIdle = isIdle
        if isDialer {
            isIdle = isPeerIdle && now - usedAt >= intervals.dialerIdleAfter
            if wasIdle, !isIdle { receivedAt = now }
        } else {
            isIdle = mayIdle && now - usedAt >= intervals.acceptorIdleAfter
        }
        if now - receivedAt >= (isDialer && isIdle ? intervals.idleSilence : intervals.silence) { return .close }
        if isIdle, !isDialer { return !wasIdle || now - sentAt >= intervals.idleAcceptorPing ? .idlePing : .none }
        // A route can change while a connection is open, and small messages would not reveal that the new route has a
        // wrong MTU.
        if isDialer, mayIdle, isIdleRound, now - paddedAt >= intervals.largePings {
            paddedAt = now
            return .largePings
        }
        return (isIdle ? !wasIdle || isIdleRound : now - sentAt >= intervals.ping) ? .ping : .none
    }
}
