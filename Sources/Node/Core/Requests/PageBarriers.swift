import KVProtocols
import KVReplication
import KVPeers

/// Holds back the listing pages that a leader has scanned, until a read barrier in each partition confirms that all
/// scanned records are committed. Pages that were scanned with no message or write in between saw the same state, so
/// they share their barriers.
struct PageBarriers {
    /// The barrier's timeout when disks are full. A barrier never passes if it waits for a write that no quorum has
    /// space for. The timeout is short because a prefix delete, which frees space, still needs the page.
    private static let fullDiskTimeoutMilliseconds: UInt64 = 500

    private var groups: [BarrierGroup] = []

    /// Holds a page back until the barriers of `partitions` have finished. Those whose barrier failed become
    /// unavailable.
    mutating func add(
        _ page: ScannedPage, of partitions: [PartitionID], deadline: UInt64,
        completion: @escaping @Sendable (PeerReply?) -> Void
    ) {
        let group: BarrierGroup = groups.first { $0.partitions == partitions } ?? BarrierGroup(partitions)
        if group.pageCompletions.isEmpty { groups.append(group) }
        group.deadline = min(group.deadline, deadline)
        group.pageCompletions.append { failed in
            page.unavailable.formUnion(failed)
            page.whenChecked(completion)
        }
    }

    /// Starts the barriers. Must be called directly after the scans.
    mutating func begin(on operations: OperationRunner, now: UInt64) {
        for group in exchange(&groups, with: []) { Self.begin(group, on: operations, now: now) }
    }

    /// Starts a barrier in each partition now, and passes those that fail to `completion`.
    static func run(
        in partitions: [PartitionID], on operations: OperationRunner, now: UInt64, deadline: UInt64,
        completion: @escaping (_ failed: [PartitionID]) -> Void
    ) {
        let group = BarrierGroup(partitions)
        (group.deadline, group.pageCompletions) = (deadline, [completion])
        begin(group, on: operations, now: now)
    }

    private static func begin(_ group: BarrierGroup, on operations: OperationRunner, now: UInt64) {
        group.finishIfComplete()
        for partition in group.partitions {
            let limit: UInt64 = operations.lacksSpace(in: partition) ? now + Self.fullDiskTimeoutMilliseconds : .max
            operations.begin(
                partition, .barrier, deadline: min(group.deadline, limit),
                from: .internalRead { group.recordBarrier(partition, hasPassed: $0 == .barrierPassed) })
        }
    }
}

/// The pages that cover the same partitions, and therefore share their barriers.
///
/// `@unchecked Sendable`: a group is created and used only on the core's thread, where the barriers' completions run
/// too.
private final class BarrierGroup: @unchecked Sendable {
    let partitions: [PartitionID]
    var pageCompletions: [(_ failed: [PartitionID]) -> Void] = []
    var deadline: UInt64 = .max
    private var finishedBarrierCount: Int = 0
    private var failedPartitions: [PartitionID] = []

    init(_ partitions: [PartitionID]) { self.partitions = partitions }

    func recordBarrier(_ partition: PartitionID, hasPassed: Bool) {
        if !hasPassed { failedPartitions.append(partition) }
        finishedBarrierCount += 1
        finishIfComplete()
    }

    func finishIfComplete() {
        if finishedBarrierCount == partitions.count { for respond in pageCompletions { respond(failedPartitions) } }
    }
}
