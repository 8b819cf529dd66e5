import KVProtocols
import KVReplication
import KVPeers

/// The long polls that this node, as a leader, holds until there are changes to report. Each poll gets one response,
/// and its sender then polls again from the new position, so a slow watcher uses no memory here.
struct WatchPollQueue {
    /// The maximum number of polls: enough for all watch feeds of 50 nodes.
    static let maximumPolls: Int = 16_384
    /// The interval between sweeps. A sweep checks the deadlines of all polls, and retries the partitions whose changes
    /// could not be reported yet.
    private static let sweepIntervalMilliseconds: UInt64 = 20

    /// Calls `PartitionMachine.changes` for a partition; `nil` if this node has no replica of the partition.
    typealias ChangeLookup = (PartitionID, Version?, _ prefix: [UInt8], _ includesValues: Bool, _ limit: Int) ->
        Changes?

    /// All polls, including those that have received their response since the last sweep.
    private var allPolls: [PendingWatchPoll] = []
    /// The polls that are new, or that have changes and are briefly waiting for more.
    private var activePolls: [PendingWatchPoll] = []
    /// The partitions with changes since the last turn of the event loop.
    private var changedPartitions: Set<PartitionID> = []
    private var sweptAt: UInt64 = 0

    /// Whether a poll is about to get its response, so that `respondToPolls` must run again within a few milliseconds.
    var hasImminentResponse: Bool { !activePolls.isEmpty }

    /// Records that a partition has new changes. Also call this when the partition's leader may have changed.
    mutating func record(changesIn partition: PartitionID) {
        if !allPolls.isEmpty { changedPartitions.insert(partition) }
    }

    /// Holds a poll, or fails it immediately if the queue is full.
    mutating func add(_ poll: PendingWatchPoll) {
        guard allPolls.count < Self.maximumPolls else { return poll.fail() }
        allPolls.append(poll)
        activePolls.append(poll)
    }

    /// Collects new changes, and responds to the polls that are ready or have timed out. Call this at the end of each
    /// turn of the event loop. It costs nothing without watchers, and little while nothing changes.
    mutating func respondToPolls(now: UInt64, _ lookup: ChangeLookup) {
        guard !allPolls.isEmpty else { return }
        let isSweep: Bool = now >= sweptAt + Self.sweepIntervalMilliseconds
        var changed: [PartitionChanges] = changedPartitions.sorted().map { PartitionChanges(partition: $0) }
        changedPartitions.removeAll(keepingCapacity: true)
        activePolls = (isSweep || !changed.isEmpty ? allPolls : activePolls).filter { poll in
            poll.update(changed: &changed, shouldRetry: isSweep, now: now, lookup)
            return poll.isGathering
        }
        guard isSweep else { return }
        sweptAt = now
        allPolls.removeAll(where: \.isFinished)
    }

    /// Ends all polls, because the node is stopping.
    mutating func failAll() {
        for poll in allPolls { poll.fail() }
        self = WatchPollQueue()
    }
}

/// A partition's new changes. They are read once for all polls, which nearly always wait at the same position.
struct PartitionChanges {
    let partition: PartitionID
    /// The cached changes of all keys, and the version that they follow.
    var cached: (after: Version?, changes: Changes?)?
}
