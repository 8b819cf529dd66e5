import KVProtocols
import KVPeers
import KVSystem
import Synchronization

/// The reply of the node that is assumed to lead some partitions.
struct LeaderReply: Sendable {
    /// `nil` if no leader is known.
    let leader: NodeID?
    var partitions: [PartitionID]
    /// `nil` if there was no reply in time.
    var reply: PeerReply?
}

/// Collects the replies of several leaders, and passes them on together.
final class LeaderReplyCollector: Sendable {
    private let expectedCount: Int
    private let completion: @Sendable ([LeaderReply]) -> Void
    private let replies = Mutex<[LeaderReply]>([])

    init(expecting expectedCount: Int, _ completion: @escaping @Sendable ([LeaderReply]) -> Void) {
        self.expectedCount = expectedCount
        self.completion = completion
    }

    func add(_ reply: PeerReply?, for group: LeaderReply) {
        let all: [LeaderReply]? = replies.locked {
            $0.append(LeaderReply(leader: group.leader, partitions: group.partitions, reply: reply))
            return $0.count == expectedCount ? $0 : nil
        }
        if let all { completion(all) }
    }
}
