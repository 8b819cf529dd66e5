import KVProtocols
import KVPeers

/// Requests to other nodes that are awaiting a reply.
struct PendingPeerRequests {
    private struct PendingRequest {
        let node: NodeID
        let deadline: UInt64
        let completion: @Sendable (PeerReply?) -> Void
    }

    private var pending: [UInt64: PendingRequest] = [:]

    var count: Int { pending.count }

    /// Registers a request that was sent to `node`.
    /// - Parameter completion: called once, with `nil` if there is no reply.
    mutating func add(
        _ id: UInt64, to node: NodeID, deadline: UInt64, completion: @escaping @Sendable (PeerReply?) -> Void
    ) {
        pending[id] = PendingRequest(node: node, deadline: deadline, completion: completion)
    }

    /// Completes the request with this ID. Returns `false` if no such request is pending.
    mutating func complete(_ reply: PeerReply, id: UInt64) -> Bool {
        guard !pending.isEmpty, let peerRequest = pending.removeValue(forKey: id) else { return false }
        peerRequest.completion(reply)
        return true
    }

    mutating func expire(now: UInt64) { abandon { now >= $0.deadline } }

    /// Abandons the requests to a peer whose link broke.
    mutating func peerDisconnected(_ node: NodeID) { abandon { $0.node == node } }

    mutating func abandonAll() { abandon { _ in true } }

    private mutating func abandon(_ shouldAbandon: (PendingRequest) -> Bool) {
        for id in pending.filter({ shouldAbandon($0.value) }).keys.sorted() {
            pending.removeValue(forKey: id)?.completion(nil)
        }
    }
}
