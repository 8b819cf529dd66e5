/// The timeouts and limits of a node's links.
public struct PeerNetworkSettings: Hashable, Sendable {
    /// The time without sending after which one side of a connection sends a ping.
    public var ping: Duration = .milliseconds(200)
    /// The read timeout: the time without input after which a connection is closed. It also applies to a connection on
    /// which no handshake has arrived.
    public var readTimeout: Duration = .milliseconds(1_000)
    /// The initial delay before redialing. It doubles up to `redialMaximum`, and is randomly shortened by up to half.
    public var redialMinimum: Duration = .milliseconds(20)
    /// The maximum delay between two dials. It is also the delay after a rejection.
    public var redialMaximum: Duration = .milliseconds(500)
    public var connectTimeout: Duration = .seconds(1)
    /// The timeout for resolving a host name if there is a known address to fall back on.
    public var dnsTimeout: Duration = .milliseconds(100)
    /// How long a link may be down before the failure is logged and marked `isLasting`. A shorter outage may just mean
    /// that the peer is starting. A link must also stay up this long before its reconnection is logged.
    public var linkTimeout: Duration = .seconds(5)
    /// The limit on the estimated memory, in bytes, of the messages that are queued for one peer.
    public var maximumQueueBytes = 64 << 20
    /// The limit in bytes on the large messages that are queued for one peer. It can be higher than
    /// `maximumQueueBytes`, because their senders hold the values in memory anyway. A message that exceeds the limit is
    /// accepted if no other large message is queued.
    public var maximumLargeQueueBytes = 256 << 20
    /// The maximum number of incoming connections that have not identified themselves. Further ones are closed
    /// immediately.
    public var maximumUnidentified = 64
    /// The minimum interval between reports of the same reason for rejecting a connection.
    public var rejectionReportInterval: Duration = .seconds(10)

    /// The factor by which `readTimeout`, `connectTimeout` and `linkTimeout` are extended. Pings are sent as often as
    /// without it, so that nodes with different factors stay connected.
    package var timeoutScale: Int = 1

    public init() {}
}
