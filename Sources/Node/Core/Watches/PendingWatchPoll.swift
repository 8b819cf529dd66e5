import KVProtocols
import KVReplication
import KVPeers

/// A long poll on a leader, which collects changes until it is ready to respond.
final class PendingWatchPoll {
    /// Once a response reaches these limits, it takes no changes from further partitions.
    private static let maximumChanges: Int = 1_000
    private static let maximumBytes: Int = Changes.pageBytes
    /// How long to gather changes into one response. Without this delay, each change could cost a poll, because the
    /// polling node sends its next poll immediately. Watches without values get a shorter interval: clients use them to
    /// wait for a lock, and any delay slows a lock handover.
    private var gatherMilliseconds: UInt64 { includesValues ? 5 : 1 }

    /// The watched partitions, each with its position: the version up to which its changes have been examined. A
    /// position also advances past changes that do not match the prefix.
    private var partitions: [WatchedPartition]
    private let indexByPartition: [PartitionID: Int]
    private let prefix: [UInt8]
    private let includesValues: Bool
    private let receivedAt: UInt64
    private let deadline: UInt64
    private var completion: (@Sendable (PeerReply?) -> Void)?
    private var collectedChanges: [ChosenChange] = []
    private var collectedBytes: Int = 0
    /// The partitions in which the leader no longer has all changes after the requested position.
    private var partitionsWithGaps: [PartitionID] = []
    private var unavailable: [PartitionID] = []
    /// The indices in `partitions` for which the leader has not been able to report changes since the poll arrived. The
    /// response has no position for these partitions.
    private var unreportedIndices: Set<Int> = []
    /// The indices in `partitions` for which the last lookup returned `.notYet`. They must be examined again even
    /// without new changes.
    private var indicesToRetry: Set<Int> = []
    private var isFirstUpdate: Bool = true
    /// Whether a partition that had no position has received its first one.
    private var hasAssignedFirstPosition: Bool = false

    init(
        partitions: [WatchedPartition], prefix: [UInt8], includesValues: Bool, receivedAt: UInt64, deadline: UInt64,
        completion: @escaping @Sendable (PeerReply?) -> Void
    ) {
        self.partitions = partitions
        self.prefix = prefix
        self.includesValues = includesValues
        self.receivedAt = receivedAt
        self.deadline = deadline
        self.completion = completion
        indexByPartition = Dictionary(zip(partitions.lazy.map(\.partition), 0...)) { $1 }
    }

    /// Whether a response with these changes may have reached its size limit, so that more changes may follow.
    static func mayFillResponse(_ changes: [ChosenChange]) -> Bool {
        changes.count >= maximumChanges || changes.reduce(0) { $0 + bytes(of: $1) } >= maximumBytes
    }

    private static func bytes(of change: ChosenChange) -> Int {
        change.key.bytes.count + (change.record.value?.count ?? 0)
    }

    var isFinished: Bool { completion == nil }
    var isGathering: Bool { !collectedChanges.isEmpty }
    private var isFull: Bool { collectedChanges.count >= Self.maximumChanges || collectedBytes >= Self.maximumBytes }

    func fail() { completion.take()?(nil) }

    /// Collects new changes, and responds if the response is complete or the deadline has passed.
    /// - Parameters:
    ///   - changed: the partitions that have new changes, each with a cached lookup that all polls share.
    ///   - shouldRetry: whether to examine the partitions in `indicesToRetry` again.
    func update(
        changed: inout [PartitionChanges], shouldRetry: Bool, now: UInt64, _ lookup: WatchPollQueue.ChangeLookup
    ) {
        guard !isFinished else { return }
        if isFirstUpdate {
            // The starting partition varies. Otherwise busy partitions could fill every response and starve the rest.
            for step in partitions.indices { examine((step + Int(now % 65_536)) % partitions.count, lookup) }
            isFirstUpdate = false
        } else {
            for index in changed.indices { examine(&changed[index], lookup) }
            if shouldRetry, !indicesToRetry.isEmpty {
                for watchedIndex in indicesToRetry.sorted() { examine(watchedIndex, lookup) }
            }
        }
        guard isComplete(now: now) else { return }
        let reached: [WatchedPartition] = partitions.indices.filter { !unreportedIndices.contains($0) }.map {
            partitions[$0]
        }
        completion.take()?(
            .changes(
                exchange(&collectedChanges, with: []), reached: reached, lost: partitionsWithGaps,
                unavailable: unavailable))
    }

    private func isComplete(now: UInt64) -> Bool {
        if now >= deadline || isFull || !partitionsWithGaps.isEmpty || !unavailable.isEmpty { return true }
        if hasAssignedFirstPosition, unreportedIndices.isEmpty { return true }
        return !collectedChanges.isEmpty && now >= receivedAt + gatherMilliseconds
    }

    private func examine(_ partitionChanges: inout PartitionChanges, _ lookup: WatchPollQueue.ChangeLookup) {
        guard let watchedIndex = indexByPartition[partitionChanges.partition], !isFull else { return }
        guard indicesToRetry.isEmpty, let version = partitions[watchedIndex].version else {
            return examine(watchedIndex, lookup)
        }
        if partitionChanges.cached?.after != version {
            let changes: Changes? = lookup(partitionChanges.partition, version, [], true, Self.maximumChanges)
            partitionChanges.cached = (version, changes)
        }
        // The shared lookup covers all keys. If it did not return all changes, look up this prefix alone: the leader
        // may still have this prefix's changes even if it has dropped those of other keys.
        guard case .reported(let changes, let upTo)? = partitionChanges.cached?.changes, !Self.mayFillResponse(changes)
        else {
            return examine(watchedIndex, lookup)
        }
        partitions[watchedIndex].version = upTo
        collect(changes)
    }

    private func examine(_ watchedIndex: Int, _ lookup: WatchPollQueue.ChangeLookup) {
        let watched: WatchedPartition = partitions[watchedIndex]
        guard !isFull else { return }
        if !indicesToRetry.isEmpty { indicesToRetry.remove(watchedIndex) }
        switch lookup(watched.partition, watched.version, prefix, includesValues, Self.maximumChanges) {
        case .reported(let changes, let upTo):
            if watched.version == nil { hasAssignedFirstPosition = true }
            partitions[watchedIndex].version = upTo
            collect(changes)
            // The lookup may also return changes of other keys, which count against its limit. If it reached the limit,
            // more changes with this prefix may follow.
            if changes.count >= Self.maximumChanges { examine(watchedIndex, lookup) }
        case .lost(let upTo):
            partitionsWithGaps.append(watched.partition)
            partitions[watchedIndex].version = upTo
        case .notYet:
            indicesToRetry.insert(watchedIndex)
            if isFirstUpdate { unreportedIndices.insert(watchedIndex) }
            return
        case .notLeading, nil: unavailable.append(watched.partition)
        }
        if !unreportedIndices.isEmpty { unreportedIndices.remove(watchedIndex) }
    }

    private func collect(_ changes: [ChosenChange]) {
        for var change in changes where change.key.hasPrefix(prefix) && !change.key.isProbe {
            if !includesValues, change.record.value != nil { change.record.value = [] }
            collectedChanges.append(change)
            collectedBytes += Self.bytes(of: change)
        }
    }
}
