import KVProtocols
import KVReplication
import KVPeers

/// One request for changes to a leader.
struct WatchPoll: Sendable {
    enum Purpose: Sendable {
        /// Checks that the node leads partitions that a feed does not follow yet.
        case probe(feed: Int)
        /// Waits for changes in the node's partitions. A poll of a later generation replaces this poll.
        case follow(feed: Int, generation: Int)
        /// Fetches the changes between a watcher's position and its feed's.
        case catchUp(watcher: Int)
    }

    struct Response {
        var changes: [ChosenChange] = []
        /// The new positions, without the partitions on which the node cannot report.
        var reached: [Int: Version] = [:]
        /// The partitions in which changes before the new position may be missing.
        var gaps: [Int] = []
        /// The partitions that probably have another leader.
        var misrouted: [PartitionID] = []
    }

    let purpose: Purpose
    let node: NodeID
    let scope: WatchScope
    let partitions: [WatchedPartition]
    let waitMilliseconds: UInt32

    var request: PeerRequest {
        .watch(partitions, prefix: scope.prefix, values: scope.values, waitMilliseconds: waitMilliseconds)
    }

    /// Interprets the leader's reply.
    /// - Parameter reply: `nil` if no reply arrived in time.
    func response(from reply: PeerReply?) -> Response {
        guard case .changes(let changes, let reached, let lost, let unavailable)? = reply else {
            return Response(misrouted: partitions.map(\.partition))
        }
        var response = Response(changes: changes, misrouted: unavailable)
        let versions = Dictionary(reached.lazy.map { ($0.partition, $0.version) }) { $1 }
        let skipped = Set(lost)
        for requested in partitions {
            guard case let version?? = versions[requested.partition] else { continue }
            response.reached[requested.index] = version
            if requested.version == nil || skipped.contains(requested.partition) {
                response.gaps.append(requested.index)
            }
        }
        return response
    }

    /// The partitions whose positions the node has confirmed as their leader.
    func confirmed(by response: Response) -> [Int] {
        let misrouted = Set(response.misrouted)
        return partitions.filter { response.reached[$0.index] != nil && !misrouted.contains($0.partition) }.map(\.index)
    }
}

extension WatchedPartition {
    var index: Int { Int(partition.rawValue) }

    init(_ index: Int, after version: Version?) { self.init(partition: PartitionID(UInt16(index)), version: version) }
}
