import KVProtocols
import KVReplication
import KVPeers

/// One long-poll request that asks a leader for the changes in some of its partitions.
///
/// Most polls come from a feed (`WatchFeed`), which fetches changes once for all watchers of the same keys. A position
/// is the version up to which a partition's changes have been received.
struct WatchPoll: Sendable {
    enum Purpose: Sendable {
        /// Checks whether `node` leads partitions for which the feed has no confirmed leader yet.
        case probe(feed: Int)
        /// Waits for changes in the partitions that `node` leads. `generation` numbers the feed's polls to that node.
        /// The response is ignored if the feed has started a later generation by then.
        case follow(feed: Int, generation: Int)
        /// Fetches the changes between the position that these watchers have in common and the position of their feed.
        case catchUp(watchers: [Int])
    }

    struct Response {
        var changes: [ChosenChange] = []
        /// The new positions, by partition index. A partition is omitted if the polled node cannot report its changes
        /// yet.
        var newPositions: [Int: Version] = [:]
        /// The partitions in which changes before the new position may be missing.
        var gaps: [Int] = []
        /// The partitions that the polled node probably does not lead: those that it rejected, or all requested
        /// partitions if the poll failed.
        var misroutedPartitions: [PartitionID] = []
    }

    var purpose: Purpose
    let node: NodeID
    let scope: WatchScope
    let partitions: [WatchedPartition]
    let waitMilliseconds: UInt32

    var request: PeerRequest {
        .watch(partitions, prefix: scope.prefix, values: scope.includesValues, waitMilliseconds: waitMilliseconds)
    }

    /// Interprets the leader's reply.
    /// - Parameter reply: `nil` if no reply arrived in time.
    func response(from reply: PeerReply?) -> Response {
        guard case .changes(let changes, let reachedPositions, let lost, let unavailable)? = reply else {
            return Response(misroutedPartitions: partitions.map(\.partition))
        }
        var response = Response(changes: changes, misroutedPartitions: unavailable)
        let versions = Dictionary(reachedPositions.lazy.map { ($0.partition, $0.version) }) { $1 }
        let partitionsWithGaps = Set(lost)
        for requested in partitions {
            guard case let version?? = versions[requested.partition] else { continue }
            response.newPositions[requested.index] = version
            if requested.version == nil || partitionsWithGaps.contains(requested.partition) {
                response.gaps.append(requested.index)
            }
        }
        return response
    }

    /// The partitions that the polled node leads according to `response`, and for which it returned a position.
    func confirmedPartitions(in response: Response) -> [Int] {
        let misroutedPartitions = Set(response.misroutedPartitions)
        return partitions.filter {
            response.newPositions[$0.index] != nil && !misroutedPartitions.contains($0.partition)
        }.map(
            \.index)
    }
}

extension WatchedPartition {
    var index: Int { Int(partition.rawValue) }

    init(_ index: Int, after version: Version?) { self.init(partition: PartitionID(UInt16(index)), version: version) }
}
