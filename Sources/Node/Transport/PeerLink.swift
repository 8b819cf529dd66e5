internal import KVProtocols
internal import NIOCore

/// One peer as this node sees it. Belongs to the event loop.
final class PeerLink {
    var address: PeerAddress
    let outbox: PeerOutbox
    /// The connection that this node dialled, from the beginning of the dial.
    var outgoing: PeerConnection?
    /// The newest accepted connection from the peer.
    var incoming: PeerConnection?
    /// The last reported state.
    var isReported = false
    var boots: PeerBoots
    /// See `PeerLinks.remember`.
    var mark: JournalMark?
    /// The number of the current dial; results of older ones are closed.
    var dialling: UInt64?
    var redial: Scheduled<Void>?
    var wait: Duration
    var establishedAt: NIODeadline?
    /// Whether the current dial waits for the look-up of the peer's name.
    var awaitsName = false
    /// The address at which it last accepted this node, and from which it last came: a substitute for a name that can't
    /// be looked up.
    var worked: SocketAddress?
    var seen: SocketAddress?
    /// The number of dials since the last successful one.
    var failures = 0
    /// The result of the last dial.
    var failure: String?
    /// Why its name has no address at the moment.
    var nameFailure: String?
    /// The time since when there is no link, and since when there is one.
    var missingSince: NIODeadline?
    var presentSince: NIODeadline?
    /// Whether the missing link was logged.
    var isLogged = false

    init(_ address: PeerAddress, settings: PeerNetworkSettings) {
        self.address = address
        boots = PeerBoots(address.boot)
        wait = settings.redialMinimum
        outbox = PeerOutbox(
            maximumBytes: settings.maximumQueueBytes, maximumLargeBytes: settings.maximumLargeQueueBytes)
    }

    /// Whether both directions work: requests over one are answered over the other.
    var isUp: Bool { outgoing?.isEstablished == true && incoming != nil }

    /// Whether the caller with this `PeerHello.generation` is the process that responds at the peer's address. `nil`
    /// without a connection to it, or if it runs release 0.2.0 or older, whose welcome only repeats the hello's number.
    func isReached(_ generation: UInt64) -> Bool? {
        guard let outgoing, outgoing.isEstablished, outgoing.generation == PeerHello.process(of: outgoing.generation)
        else { return nil }
        return outgoing.generation == PeerHello.process(of: generation)
    }

    /// Forgets the addresses of a peer that has moved.
    func forgetAddresses() {
        (worked, seen) = (nil, nil)
        if awaitsName { (awaitsName, dialling) = (false, nil) }
    }

    /// The next wait before a dial. It doubles each time, with a random part so that two nodes don't stay synchronised.
    func nextWait(_ settings: PeerNetworkSettings) -> TimeAmount {
        let now = wait
        wait = min(wait * 2, settings.redialMaximum)
        return TimeAmount(now / 2 + (now / 2) * Double.random(in: 0...1))
    }
}
