import KVReplication
import KVPeers

/// A node's announcement of its own state to its peers. Each notice is encoded as an unsolicited reply that holds a
/// rejection. The rejection only serves as the notice's code.
/// Releases that do not know a notice drop it.
enum PeerNotice {
    /// The node is shutting down: other replicas should take over its leaderships.
    case leaving
    /// The node no longer accepts operations.
    case rejectsOperations
    /// The node has no disk space for values: see `DiskState`.
    case diskFull
    /// Sent after `diskFull` if the node still has space for writes that only remove data: see `SpacePolicy`.
    case acceptsRemovals

    /// The request ID that marks a reply as a notice. The IDs of real requests start at 1.
    static let requestID: UInt64 = 0

    var message: PeerMessage {
        let rejection: OperationRejection =
            switch self {
            case .leaving: .electing
            case .rejectsOperations: .notLeader(leader: nil)
            case .diskFull: .full
            case .acceptsRemovals: .overloaded
            }
        return .reply(id: PeerNotice.requestID, .outcome(.rejected(rejection)))
    }

    init?(_ reply: PeerReply) {
        switch reply {
        case .outcome(.rejected(.electing)): self = .leaving
        case .outcome(.rejected(.notLeader)): self = .rejectsOperations
        case .outcome(.rejected(.full)): self = .diskFull
        case .outcome(.rejected(.overloaded)): self = .acceptsRemovals
        default: return nil
        }
    }
}
