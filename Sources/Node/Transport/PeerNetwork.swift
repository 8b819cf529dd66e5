public import KVPeers
internal import Glibc
public import KVProtocols
public import KVSecurity
public import Logging
public import NIOCore

/// The links of one node to its peers over TCP.
///
/// Every node dials every peer, and sends messages only over the connections that it dialed. On accepted connections it
/// only receives. Everything runs on one event loop of the group. `onEvent` is also called on that loop, in order, and
/// must not block. Messages may be lost whenever a link breaks, but are never duplicated. A message may overtake an
/// earlier one that is large, or that waits on a busy link. Messages of one `PeerMessage.Flow` keep their order unless
/// they are large or urgent: see `PeerOutbox`.
///
/// `shutdown` must be called before the last reference is released.
public final class PeerNetwork: PeerTransport {
    let hub: PeerHub
    private let linkState = SharedLinkState()
    private let address: (host: String, port: Int)?

    /// Creates the network without opening any socket. No peer is dialed or accepted while `identity` lacks a cluster
    /// or a node ID.
    /// - Parameters:
    ///   - listen: the address at which peers reach this node; port 0 lets the system choose. With `nil`, the
    ///     network neither listens nor connects.
    ///   - certificates: the certificates for mutual TLS; with `nil`, links are neither encrypted nor authenticated.
    public convenience init(
        identity: NodeIdentity, listen: (host: String, port: Int)?, group: any EventLoopGroup,
        settings: PeerNetworkSettings, certificates: ClusterCertificates? = nil, logger: Logger,
        onEvent: @escaping @Sendable (PeerEvent) -> Void
    ) {
        self.init(
            identity: identity, listen: listen, loop: group.next(), settings: settings, certificates: certificates,
            lookUp: PeerResolver.system, logger: logger, onEvent: onEvent)
    }

    /// - Parameter lookUp: resolves the host names of peers.
    init(
        identity: NodeIdentity, listen: (host: String, port: Int)?, loop: any EventLoop,
        settings: PeerNetworkSettings, certificates: ClusterCertificates?, lookUp: @escaping PeerResolver.LookUp,
        logger: Logger, onEvent: @escaping @Sendable (PeerEvent) -> Void
    ) {
        address = listen
        hub = PeerHub(
            identity: identity, loop: loop, settings: settings, certificates: certificates, linkState: linkState,
            nameResolver: PeerResolver(loop: loop, lookUp: lookUp), logger: logger, onEvent: onEvent)
    }

    /// Starts listening and connecting to the peers. Set the peers first, because unknown peers are rejected and have
    /// to retry later.
    /// - Returns: the port on which the node listens; 0 if it has no address.
    public func start() async throws(PeerNetworkError) -> Int {
        guard let (host, port) = address else { return 0 }
        do {
            return try await hub.loop.flatSubmit { [hub, host, port] in hub.listen(host: host, port: port) }.get()
        } catch let error as PeerNetworkError {
            throw error
        } catch let error as IOError where error.errnoCode == EADDRINUSE {
            throw PeerNetworkError(
                .addressInUse,
                "the peer address \(host):\(port) is in use; stop the process that uses it or configure another port",
                cause: "\(error)")
        } catch {
            throw PeerNetworkError(
                .cannotListen,
                """
                cannot listen for peers on \(host):\(port); configure an address of this machine and a port that \
                this user may bind
                """,
                cause: "\(error)")
        }
    }

    /// Applies a new list of peers: dials new peers, disconnects peers that are no longer listed or have a different
    /// data directory (`incarnation`), and redials changed addresses. The list may include the node itself. Returns
    /// immediately.
    public func update(peers: [PeerAddress]) {
        hub.loop.execute { [hub] in hub.setPeers(peers) }
    }

    public func update(level: Int) {
        hub.loop.execute { [hub] in hub.level = level }
    }

    /// Applies a new identity: every connection is closed, and redialed under the new identity. Returns immediately.
    public func update(identity: NodeIdentity) {
        hub.loop.execute { [hub] in hub.setIdentity(identity) }
    }

    /// Records the last durable journal position that a peer announced, so that the peer can later detect a rollback of
    /// its data directory.
    public func remember(_ mark: JournalMark) {
        hub.loop.execute { [hub] in hub.links[mark.node]?.lastJournalMark = mark }
    }

    public func isCongested(_ node: NodeID) -> Bool { linkState.outbox(of: node)?.isHalfFull ?? false }

    /// Sends messages, and may be called from any thread. On the event loop, it writes them immediately if the link has
    /// capacity. From another thread, it wakes the loop once for all messages that are queued before the loop runs.
    public func send(_ messages: [PeerMessage], to node: NodeID) {
        guard let outbox = linkState.outbox(of: node) else {
            return linkState.updateCounters { $0.dropped += UInt64(messages.count) }
        }
        let (wake, dropped) = outbox.append(messages)
        if dropped > 0 { linkState.updateCounters { $0.dropped += UInt64(dropped) } }
        guard wake else { return }
        if hub.loop.inEventLoop {
            hub.sendQueuedMessages(node)
        } else {
            hub.loop.execute { [hub] in hub.sendQueuedMessages(node) }
        }
    }

    /// The peers last reported as connected, sorted by node ID.
    public var connected: [NodeID] { linkState.connected }

    /// The peers without a link and the reasons, sorted by node ID. Empty until `start`.
    public var failures: [PeerLinkFailure] { linkState.failures }

    /// Records which live peers cannot reach this node's peer address, although they can resolve its name. Only the
    /// controller has this information.
    public func update(missedBy nodes: [NodeID]) { linkState.missedBy = nodes }

    /// The live peers that cannot reach this node's peer address, according to the controller.
    public var missedBy: [NodeID] { linkState.missedBy }

    public var counters: PeerCounters { linkState.counters }

    /// Closes everything and returns once nothing is open. Connected peers are reported as disconnected, and no events
    /// follow. Later calls of any method, including this one, are harmless and do nothing.
    public func shutdown() async {
        await withCheckedContinuation { continuation in
            hub.loop.flatSubmit { [hub] in hub.shutDown() }.whenComplete { _ in continuation.resume() }
        }
    }
}
