internal import KVPeers
internal import KVProtocols
internal import NIOCore

/// This node's state for one peer. Confined to the event loop.
final class PeerLink {
    var address: PeerAddress
    let outbox: PeerOutbox
    /// The connection that this node dialed, including while its handshake is in progress.
    var outgoing: PeerConnection?
    /// The newest accepted connection from the peer.
    var incoming: PeerConnection?
    /// Whether the link was last reported as up.
    var isReportedUp = false
    var bootCounters: PeerBootCounters
    /// The last durable journal position that the peer announced: see `PeerLinks.remember`.
    var lastJournalMark: JournalMark?
    /// The `PeerHello.generation` of the current dial. Connections that result from older dials are closed.
    var dialGeneration: UInt64?
    var scheduledRedial: Scheduled<Void>?
    var redialDelay: Duration
    var outgoingEstablishedAt: NIODeadline?
    /// Whether the current dial is waiting for the peer's host name to be resolved.
    var isResolvingHost = false
    /// The address at which the peer last accepted a connection from this node. It is a fallback for a host name that
    /// cannot be resolved.
    var lastReachedAddress: SocketAddress?
    /// The address from which the peer last connected. It is a second fallback.
    var lastInboundAddress: SocketAddress?
    /// The number of dials that failed or whose connection closed early. It is reset when an outgoing connection closes
    /// after being established for at least `PeerNetworkSettings.readTimeout`.
    var failedDialCount = 0
    /// Why the last dial failed.
    var dialFailure: String?
    /// Why the peer's host name currently does not resolve.
    var resolutionFailure: String?
    /// When the link went down; `nil` while it is up.
    var downSince: NIODeadline?
    /// When the peer last rejected a handshake, which shows that its address can be reached.
    var rejectedAt: NIODeadline?
    var upSince: NIODeadline?
    var isFailureLogged = false

    init(_ address: PeerAddress, settings: PeerNetworkSettings) {
        self.address = address
        bootCounters = PeerBootCounters(address.boot)
        redialDelay = settings.redialMinimum
        outbox = PeerOutbox(
            maximumBytes: settings.maximumQueueBytes, maximumLargeBytes: settings.maximumLargeQueueBytes)
    }

    /// Whether both connections are established. Both are needed, because a request and its reply use different
    /// connections.
    var isUp: Bool { outgoing?.isEstablished == true && incoming != nil }

    /// Whether the inbound connection with this `PeerHello.generation` comes from the same process that this node
    /// reaches by dialing the peer's address. That process identifies itself in the `generation` of its welcome.
    ///
    /// Returns `nil` if there is no connection to that process.
    func isFromDialedProcess(_ generation: UInt64) -> Bool? {
        guard let outgoing, outgoing.isEstablished else { return nil }
        return outgoing.generation == PeerHello.processID(of: generation)
    }

    /// Forgets the addresses of a peer that has moved.
    func forgetAddresses() {
        (lastReachedAddress, lastInboundAddress) = (nil, nil)
        if isResolvingHost { (isResolvingHost, dialGeneration) = (false, nil) }
    }

    /// Returns the delay before the next dial. It doubles each time, and has jitter so that two nodes do not stay
    /// synchronized.
    func nextRedialDelay(_ settings: PeerNetworkSettings) -> TimeAmount {
        let delay = redialDelay
        redialDelay = min(redialDelay * 2, settings.redialMaximum)
        return TimeAmount(delay / 2 + (delay / 2) * Double.random(in: 0...1))
    }
}
