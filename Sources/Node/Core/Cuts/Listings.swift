import KVPeers
import KVProtocols
import KVReplication

/// Runs the listings of this node's clients, and keeps those that wait for a retry.
///
/// `@unchecked Sendable`: it is created and used only on the core's thread, where its requests complete too.
final class Listings: @unchecked Sendable {
    private static let probeMilliseconds: UInt64 = 200

    let context: CoreContext
    let disk: DiskState
    let operations: OperationRunner
    let cuts: CutCoordinator
    private var waiting: [ListingRun] = []
    /// The presumed leaders that have not listed a partition, until they are asked whether they lead it.
    private var doubted: [PartitionID: NodeID] = [:]
    private var isStopped: Bool = false

    init(context: CoreContext, disk: DiskState, operations: OperationRunner, cuts: CutCoordinator) {
        self.context = context
        self.disk = disk
        self.operations = operations
        self.cuts = cuts
    }

    /// The next time at which a listing continues.
    var nextDeadline: UInt64 { waiting.reduce(doubted.isEmpty ? .max : 0) { min($0, $1.resumesAt) } }

    /// Lists one page at the leaders. From cluster level 12 on, the page is from one moment if the request needs that.
    /// - Parameter deadline: when to stop waiting for unavailable partitions. Reading the others may take longer.
    /// - Parameter isCancelled: whether the caller no longer needs the page. It is checked between attempts.
    /// - Parameter completion: called once, on the core's thread.
    func list(
        _ request: ListRequest, deadline: UInt64, isCancelled: @escaping @Sendable () -> Bool = { false },
        completion: @escaping @Sendable (ListReply) -> Void
    ) {
        ListingRun(request, in: self, deadline: deadline, isCancelled: isCancelled, completion: completion).resume()
    }

    func resumeLater(_ run: ListingRun) { isStopped ? run.finish() : waiting.append(run) }

    /// Has a cached leader invalidated if it turns out to be a follower. A partition is missing from a page if the
    /// queried node is not its leader, one of its records is corrupt, or its writes are stalled. The page does not give
    /// the reason. If the node is the leader, it stays cached, because no other node could list the partition's keys.
    func doubt(_ node: NodeID, leads partition: PartitionID) { doubted[partition] = node }

    private func probeLeaders() {
        for (partition, node) in exchange(&doubted, with: [:]).sorted(by: { $0.key < $1.key }) {
            // Any key will do: the reply shows whether the node is the leader.
            let request = PeerRequest.replica(partition, Key(unchecked: [UInt8(ascii: "k")]))
            cuts.requests.sendRequest(node, request, deadline: context.now + Self.probeMilliseconds) {
                if Self.isFromFollower($0) { self.operations.invalidateLeader(node, partition) }
            }
        }
    }

    /// Whether the reply comes from a follower. A missing reply does not count, because the node may just be too busy.
    private static func isFromFollower(_ reply: PeerReply?) -> Bool {
        guard case .replica(let result)? = reply else { return false }
        return switch result {
        case .holds(_, let isLeader), .missing(let isLeader), .corruptRecord(let isLeader): !isLeader
        }
    }

    func advance() {
        if !doubted.isEmpty { probeLeaders() }
        guard !waiting.isEmpty else { return }
        for run in exchange(&waiting, with: []) {
            if context.now >= run.resumesAt { run.resume() } else { waiting.append(run) }
        }
    }

    func stop() {
        isStopped = true
        for run in exchange(&waiting, with: []) { run.finish() }
    }
}
