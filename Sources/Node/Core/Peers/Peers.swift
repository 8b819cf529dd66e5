import KVProtocols
import KVPeers

/// Tracks which peers are connected or stopping, and queues the messages that are sent to them at the end of the turn
/// (one iteration of the node's event loop).
final class Peers {
    private struct Batch {
        let node: NodeID
        var messages: [PeerMessage] = []
    }

    /// A peer that disconnected less than this many milliseconds ago may be restarting.
    private static let restartGraceMilliseconds: UInt64 = 5_000
    private static let maximumRetainedCapacity: Int = 512

    let links: any PeerLinks
    private(set) var connected: Set<NodeID> = []
    /// The nodes that have stopped sending heartbeats to the controller: see `HeartbeatReply.silent`.
    var silentNodes: [NodeID] = []
    /// Peers that are shutting down.
    private(set) var stoppingNodes: Set<NodeID> = []
    /// The peers that are shutting down and no longer accept operations.
    private var nodesRejectingOperations: Set<NodeID> = []
    private var disconnectedAt: [NodeID: UInt64] = [:]
    private(set) var flappingDetector = FlappingDetector()
    private var backoff = LeadershipBackoff()
    /// The queued messages, with one entry for each peer that has been sent a message since it last disconnected. There
    /// are few peers, so a linear search is faster than hashing.
    private var outbox: [Batch] = []
    private var lastID: UInt64

    /// - Parameter boot: the node's boot counter, which makes request IDs differ from those of earlier processes. A
    ///   leader may still respond to an earlier process's request, and that response would be mistaken for the response
    ///   to a new request.
    init(links: any PeerLinks, boot: UInt64) {
        self.links = links
        lastID = (boot % (1 << 23)) << 40
    }

    /// Returns a new ID for an operation or another request.
    func newID() -> UInt64 {
        lastID += 1
        return lastID
    }

    /// Records that the peer has connected. Returns how many milliseconds leadership transfers to the peer are delayed.
    func recordConnection(_ node: NodeID, now: UInt64) -> UInt64 {
        connected.insert(node)
        stoppingNodes.remove(node)
        nodesRejectingOperations.remove(node)
        disconnectedAt[node] = nil
        return backoff.recordConnection(node, now: now)
    }

    /// Records that the peer has disconnected.
    /// - Parameter isThisNodeStopping: whether this node is shutting down. If so, a stopping peer stays in
    ///   `stoppingNodes`, so that this node does not wait for peers that are stopping at the same time.
    func recordDisconnection(_ node: NodeID, isThisNodeStopping: Bool, now: UInt64) {
        connected.remove(node)
        flappingDetector.recordDisconnection(node, now: now)
        outbox.removeAll { $0.node == node && $0.messages.isEmpty }
        backoff.recordDisconnection(node, isClean: stoppingNodes.contains(node), now: now)
        // If this node has lost all its peers, the fault is probably here, so the peers are not penalized.
        if connected.isEmpty { backoff.reset() }
        nodesRejectingOperations.remove(node)
        if !isThisNodeStopping { stoppingNodes.remove(node) }
        disconnectedAt = disconnectedAt.filter { now < $0.value + Self.restartGraceMilliseconds }
        disconnectedAt[node] = now
    }

    func recordStopping(_ node: NodeID, rejectsOperations: Bool) {
        stoppingNodes.insert(node)
        if rejectsOperations { nodesRejectingOperations.insert(node) }
    }

    /// Whether the node accepts operations.
    func acceptsOperations(_ node: NodeID) -> Bool { !nodesRejectingOperations.contains(node) }

    func mayBeRestarting(_ node: NodeID, now: UInt64) -> Bool {
        !stoppingNodes.contains(node) && disconnectedAt[node].map { now < $0 + Self.restartGraceMilliseconds } == true
    }

    func allowsTransfer(to node: NodeID, now: UInt64) -> Bool { backoff.allowsTransfer(to: node, now: now) }
    func resetBackoff() { backoff.reset() }
    func beginTurn(now: UInt64) { backoff.beginTurn(now: now) }

    // MARK: Sending

    /// Queues a message, which `flush` sends at the end of the turn.
    func post(_ message: consuming PeerMessage, to node: NodeID) {
        let index: Int = outbox.firstIndex { $0.node == node } ?? outbox.count
        if index == outbox.count { outbox.append(Batch(node: node)) }
        outbox[index].messages.append(message)
    }

    func broadcast(_ notice: PeerNotice) {
        for peer in connected.sorted() { post(notice.message, to: peer) }
    }

    func flush() {
        for index in outbox.indices where !outbox[index].messages.isEmpty {
            links.send(outbox[index].messages, to: outbox[index].node)
            // The link has usually written the messages by now, so the array's memory can be reused.
            outbox[index].messages.removeAll(
                keepingCapacity: outbox[index].messages.capacity <= Self.maximumRetainedCapacity)
        }
    }

    /// Returns a description of each violated invariant. Call it at the end of a turn.
    func checkInvariants() -> [String] {
        (outbox.allSatisfy(\.messages.isEmpty) ? [] : ["messages are left in the outbox"])
            + (nodesRejectingOperations.isSubset(of: stoppingNodes) ? [] : ["a peer has finished without leaving"])
    }
}
