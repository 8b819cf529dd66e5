internal import Glibc
public import KVProtocols
public import KVSecurity
public import Logging
public import NIOCore

/// The links of one node to its peers over TCP.
///
/// Every node dials every peer and sends messages only over the connections that it dialled; on accepted ones it only
/// receives. Everything runs on one event loop of the group, on which `onEvent` is called too, in order, and must not
/// block. Messages may be lost whenever a link breaks; those that arrive are in order per link and never duplicated.
///
/// `shutdown` must be called before the last reference is released.
public final class PeerNetwork: PeerLinks, Sendable {
    private let hub: PeerHub
    private let directory = PeerDirectory()
    private let host: String
    private let port: Int

    /// Opens nothing yet. Without a cluster or a node number in `identity` no peer is dialled or accepted.
    /// - Parameters:
    ///   - listen: where peers reach this node; port 0 lets the system choose.
    ///   - certificates: links are encrypted, and peers authenticate themselves; `nil`: neither.
    public convenience init(
        identity: NodeIdentity, listen: (host: String, port: Int), group: any EventLoopGroup,
        settings: PeerNetworkSettings, certificates: ClusterCertificates? = nil, logger: Logger,
        onEvent: @escaping @Sendable (PeerEvent) -> Void
    ) {
        self.init(
            identity: identity, listen: listen, loop: group.next(), settings: settings, certificates: certificates,
            lookUp: PeerNames.system, logger: logger, onEvent: onEvent)
    }

    /// - Parameter lookUp: resolves names of peers.
    init(
        identity: NodeIdentity, listen: (host: String, port: Int), loop: any EventLoop,
        settings: PeerNetworkSettings, certificates: ClusterCertificates?, lookUp: @escaping PeerNames.LookUp,
        logger: Logger, onEvent: @escaping @Sendable (PeerEvent) -> Void
    ) {
        host = listen.host
        port = listen.port
        hub = PeerHub(
            identity: identity, loop: loop, settings: settings, certificates: certificates, directory: directory,
            names: PeerNames(loop: loop, lookUp: lookUp), logger: logger, onEvent: onEvent)
    }

    /// Listens and begins to dial. Set the peers before: unknown ones are refused and come back later.
    /// - Returns: the port.
    public func start() async throws(PeerNetworkError) -> Int {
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

    /// Applies a new list of peers: dials new ones, drops the connections of those that are missing or have another
    /// incarnation, and redials changed addresses. The list may include the node itself. Returns at once.
    public func update(peers: [PeerAddress]) {
        hub.loop.execute { [hub] in hub.setPeers(peers) }
    }

    /// Applies the level of the cluster map to new connections. Returns at once.
    public func update(level: Int) {
        hub.loop.execute { [hub] in hub.level = level }
    }

    /// Applies another identity: every connection is closed, and dialled again under the new one. Returns at once.
    public func update(identity: NodeIdentity) {
        hub.loop.execute { [hub] in hub.setIdentity(identity) }
    }

    public func remember(_ mark: JournalMark) {
        hub.loop.execute { [hub] in hub.links[mark.node]?.mark = mark }
    }

    public func isCongested(_ node: NodeID) -> Bool { directory.outbox(of: node)?.isHalfFull ?? false }

    /// Sends messages from any thread. On the event loop, they are written immediately if the link has room.
    /// From another thread, the loop is woken once for all messages sent until it runs.
    public func send(_ messages: [PeerMessage], to node: NodeID) {
        guard let outbox = directory.outbox(of: node) else {
            return directory.count { $0.dropped += UInt64(messages.count) }
        }
        let (wake, dropped) = outbox.append(messages)
        if dropped > 0 { directory.count { $0.dropped += UInt64(dropped) } }
        guard wake else { return }
        if hub.loop.inEventLoop { hub.drain(node) } else { hub.loop.execute { [hub] in hub.drain(node) } }
    }

    /// The peers last reported as connected, ascending.
    public var connected: [NodeID] { directory.connected }

    /// The peers without a link and why, ascending. Empty until `start`.
    public var troubles: [PeerTrouble] { directory.troubles }

    /// Records which live peers can't reach this node's peer address, though they resolve its name. Only the controller
    /// knows of that.
    public func update(missedBy nodes: [NodeID]) { directory.missedBy = nodes }

    public var missedBy: [NodeID] { directory.missedBy }

    public var counters: PeerCounters { directory.counters }

    /// Closes everything and returns when nothing is open. Connected peers are reported as disconnected, and nothing
    /// after that. Later calls, also of this function, are harmless and do nothing.
    public func shutdown() async {
        await withCheckedContinuation { continuation in
            hub.loop.flatSubmit { [hub] in hub.shutDown() }.whenComplete { _ in continuation.resume() }
        }
    }
}
