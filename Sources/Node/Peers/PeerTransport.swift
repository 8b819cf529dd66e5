public import KVProtocols

/// The links of a running node, with their lifecycle and their state. `PeerNetwork` implements this protocol over TCP
/// and TLS, so that the node's core depends on neither. Any thread may call the methods, and only `start` and
/// `shutdown` wait.
public protocol PeerTransport: PeerLinks {
    /// Starts listening and connecting to the peers. Set the peers first.
    /// - Returns: the port on which the transport listens.
    /// - Throws: if the transport cannot listen.
    func start() async throws -> Int

    /// Closes all links. No events follow.
    func shutdown() async

    /// Replaces the list of peers, which may include the node itself.
    func update(peers: [PeerAddress])

    /// Sets the cluster level that new connections announce. Releases that do not support it reject them.
    func update(level: Int)

    /// Reconnects to every peer under a new identity.
    func update(identity: NodeIdentity)

    /// Sets `missedBy`: the live peers that cannot reach this node.
    func update(missedBy nodes: [NodeID])

    /// The live peers that cannot reach this node's peer address, according to the controller.
    var missedBy: [NodeID] { get }

    /// The peers without a link and the reasons, sorted by node ID.
    var failures: [PeerLinkFailure] { get }

    var counters: PeerCounters { get }
}
