import KVProtocols
import KVReplication
import KVTransport

/// Holds a leader's pages until a barrier in each partition shows that everything they saw is committed. Pages that
/// were scanned with no message or write in between saw the same state, so they share their barriers.
struct PageBarriers {
    /// A barrier behind a value that no quorum has space for never passes, and a prefix delete needs the page anyway.
    private static let fullMilliseconds: UInt64 = 500

    private var groups: [Group] = []

    mutating func add(
        _ page: PageMerge, of partitions: [PartitionID], unable: Set<PartitionID>, deadline: UInt64,
        completion: @escaping @Sendable (PeerReply?) -> Void
    ) {
        let group: Group = groups.first { $0.partitions == partitions } ?? Group(partitions)
        if group.pages.isEmpty { groups.append(group) }
        group.deadline = min(group.deadline, deadline)
        // The page may contain uncommitted records of the partitions in `unable`. The caller removes them.
        group.pages.append { [entries = page.entries, reach = page.reach, unable = unable.union(page.incomplete)] in
            completion(.list(entries, reach: reach, unable: unable.union($0).sorted()))
        }
    }

    /// Must directly follow the scans.
    mutating func begin(on operations: OperationRunner, now: UInt64) {
        for group in exchange(&groups, with: []) {
            group.finishIfComplete()
            for partition in group.partitions {
                let limit: UInt64 = operations.lacksSpace(in: partition) ? now + Self.fullMilliseconds : .max
                operations.begin(
                    partition, .barrier, deadline: min(group.deadline, limit),
                    from: .listing { group.end(partition, hasPassed: $0 == .passed) })
            }
        }
    }
}

/// The pages of the same partitions.
///
/// `@unchecked Sendable`: created and called on the core's thread only, as every completion is.
private final class Group: @unchecked Sendable {
    let partitions: [PartitionID]
    var pages: [(_ failed: [PartitionID]) -> Void] = []
    var deadline: UInt64 = .max
    private var ended: Int = 0
    private var failed: [PartitionID] = []

    init(_ partitions: [PartitionID]) { self.partitions = partitions }

    func end(_ partition: PartitionID, hasPassed: Bool) {
        if !hasPassed { failed.append(partition) }
        ended += 1
        finishIfComplete()
    }

    func finishIfComplete() {
        if ended == partitions.count { for respond in pages { respond(failed) } }
    }
}
