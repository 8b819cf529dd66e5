import KVReplication
import KVPeers

/// A node's announcement of its own state to its peers. Each notice is encoded as an unsolicited reply, so that nodes
/// can decode it at every cluster version. Releases that do not know its meaning drop it.
enum Notice {
    /// The node is shutting down: other replicas should take over its leaderships.
    case leaving
    /// The node no longer accepts operations.
    case finished
    /// The node has no disk space for values: see `DiskState`.
    case full
    /// Sent after `full` if the node still has space for writes that only remove data: see `SpacePolicy`.
    case takesRemovals

    /// The request ID that marks a reply as a notice. The IDs of real requests start at 1.
    static let id: UInt64 = 0

    var message: PeerMessage {
        let refusal: Refusal =
            switch self {
            case .leaving: .electing
            case .finished: .notLeader(leader: nil)
            case .full: .full
            case .takesRemovals: .overloaded
            }
        return .reply(id: Notice.id, .outcome(.refused(refusal)))
    }

    init?(_ reply: PeerReply) {
        switch reply {
        case .outcome(.refused(.electing)): self = .leaving
        case .outcome(.refused(.notLeader)): self = .finished
        case .outcome(.refused(.full)): self = .full
        case .outcome(.refused(.overloaded)): self = .takesRemovals
        default: return nil
        }
    }
}
