internal import NIOCore

/// Decides when one side of an established connection sends a ping, and when it considers the other side dead.
///
/// In a large cluster most connections carry no messages, and their pings dominate an idle node's CPU time. On such an
/// *idle* connection, the dialing side pings just often enough to prevent a timeout, and the accepting side pings only
/// rarely. A node still detects a failed peer within `timeout`, because two nodes dial each other: on the connection
/// that the peer dialed, the peer is the side that pings often.
struct KeepAlive {
    /// What to do after a tick. `idlePing` announces that the accepting side will ping rarely from now on. `largePings`
    /// sends pings that together exceed a jumbo frame, to detect a wrong MTU.
    enum Action { case none, ping, idlePing, largePings, close }

    struct Intervals {
        let pingInterval: TimeAmount
        let timeout: TimeAmount
        /// The timeout of a node whose timeouts are not scaled. All sending follows it, because any peer may be such a
        /// node.
        private let baseTimeout: TimeAmount

        init(_ settings: PeerNetworkSettings) {
            pingInterval = TimeAmount(settings.ping * 3 / 4)
            timeout = TimeAmount(settings.readTimeout * settings.timeoutScale)
            baseTimeout = TimeAmount(settings.readTimeout)
        }

        var idleDialerPingInterval: TimeAmount { .nanoseconds(baseTimeout.nanoseconds / 2) }
        var idleAcceptorPingInterval: TimeAmount { baseTimeout * 10 }
        var idleTimeout: TimeAmount { timeout * 20 }
        var largePingInterval: TimeAmount { baseTimeout * 30 }
        /// The time without messages after which the dialing side may become idle.
        var dialerIdleAfter: TimeAmount { baseTimeout * 2 }
        /// The time without messages after which the accepting side becomes idle. It is longer than `dialerIdleAfter`,
        /// so that pings continue for as long as the dialing side expects them.
        var acceptorIdleAfter: TimeAmount { baseTimeout * 3 }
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
    private var carriedMessagesAt: NIODeadline
    private var largePingsSentAt: NIODeadline

    init(isDialer: Bool, now: NIODeadline) {
        self.isDialer = isDialer
        receivedAt = now
        sentAt = now
        carriedMessagesAt = now
        largePingsSentAt = now
    }

    /// Returns the action to take now.
    /// - Parameters:
    ///   - isIdlePingTick: whether this is the tick in which the node pings on all idle connections that it dialed.
    ///     There is one such tick per `idleDialerPingInterval`, because pings cost less CPU time when they are sent
    ///     together.
    mutating func tick(now: NIODeadline, _ intervals: Intervals, isIdlePingTick: Bool) -> Action {
        if hasReceived { receivedAt = now }
        if hasSent { sentAt = now }
        if hasCarriedMessages { carriedMessagesAt = now }
        (hasReceived, hasSent, hasCarriedMessages) = (false, false, false)
        let wasIdle = isIdle
        if isDialer {
            isIdle = isPeerIdle && now - carriedMessagesAt >= intervals.dialerIdleAfter
            // The peer must announce its idleness again, so that a message on a dead connection leads to a timeout.
            if wasIdle, !isIdle { (receivedAt, isPeerIdle) = (now, false) }
        } else {
            isIdle = now - carriedMessagesAt >= intervals.acceptorIdleAfter
        }
        if now - receivedAt >= (isDialer && isIdle ? intervals.idleTimeout : intervals.timeout) { return .close }
        if isIdle, !isDialer {
            return !wasIdle || now - sentAt >= intervals.idleAcceptorPingInterval ? .idlePing : .none
        }
        // Repeat the large pings, which detect a wrong MTU. A route can change while a connection is open, and small
        // messages would not reveal that the new route has a wrong MTU.
        if isDialer, isIdlePingTick, now - largePingsSentAt >= intervals.largePingInterval {
            largePingsSentAt = now
            return .largePings
        }
        return (isIdle ? !wasIdle || isIdlePingTick : now - sentAt >= intervals.pingInterval) ? .ping : .none
    }
}
