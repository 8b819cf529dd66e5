import KVProtocols
import KVPeers

/// Requests to other nodes that are awaiting a reply.
///
/// It is a class because a completion may send the next request.
final class PendingPeerRequests {
    private struct PendingRequest {
        let node: NodeID
        let deadline: UInt64
        let completion: @Sendable (PeerReply?) -> Void
    }

    private var pending: [UInt64: PendingRequest] = [:]

    var count: Int { pending.count }

    /// Registers a request that was sent to `node`.
    /// - Parameter completion: called once, with `nil` if there is no reply.
    func add(
        _ id: UInt64, to node: NodeID, deadline: UInt64, completion: @escaping @Sendable (PeerReply?) -> Void
    ) {
        pending[id] = PendingRequest(node: node, deadline: deadline, completion: completion)
    }

    /// Completes the request with this ID. Returns `false` if no such request is pending.
    func complete(_ reply: PeerReply, id: UInt64) -> Bool {
        guard !pending.isEmpty, let peerRequest = pending.removeValue(forKey: id) else { return false }
        peerRequest.completion(reply)
        return true
    }

    func expire(now: UInt64) { abandon { now >= $0.deadline } }

    /// Abandons the requests to a peer whose link broke.
    func peerDisconnected(_ node: NodeID) { abandon { $0.node == node } }

    func abandonAll() { abandon { _ in true } }

    private func abandon(_ shouldAbandon: (PendingRequest) -> Bool) {
        for id in pending.filter({ shouldAbandon($0.value) }).keys.sorted() {
            let request: PendingRequest? = pending.removeValue(forKey: id)
            request?.completion(nil)
        }
    }
}
