import KVProtocols
import KVReplication
import KVPeers

/// A long poll on a leader, which collects changes until it is ready to respond.
final class PendingWatchPoll {
    /// Once a response reaches these limits, it takes no changes from further partitions.
    private static let maximumChanges: Int = 1_000
    private static let maximumBytes: Int = 1 << 20
    /// How long to gather changes into one response for a feed that polls again immediately. Lock waiters watch without
    /// values and get the shorter interval, because any delay slows a lock handover.
    private var gatherMilliseconds: UInt64 { values ? 5 : 1 }

    /// The positions up to which changes have been examined. They also advance past changes that do not match the
    /// prefix.
    private var partitions: [WatchedPartition]
    private let places: [PartitionID: Int]
    private let prefix: [UInt8]
    private let values: Bool
    private let askedAt: UInt64
    private let deadline: UInt64
    private var completion: (@Sendable (PeerReply?) -> Void)?
    private var found: [ChosenChange] = []
    private var foundBytes: Int = 0
    private var lost: [PartitionID] = []
    private var unable: [PartitionID] = []
    /// The indices in `partitions` for which the leader has not been able to report changes yet.
    private var unconfirmed: Set<Int> = []
    /// The indices in `partitions` that must be examined again even without new changes.
    private var unfinished: Set<Int> = []
    private var isNew: Bool = true
    /// Whether a partition that had no position has received its first one.
    private var hasInitialPositions: Bool = false

    init(
        partitions: [WatchedPartition], prefix: [UInt8], values: Bool, askedAt: UInt64, deadline: UInt64,
        completion: @escaping @Sendable (PeerReply?) -> Void
    ) {
        self.partitions = partitions
        self.prefix = prefix
        self.values = values
        self.askedAt = askedAt
        self.deadline = deadline
        self.completion = completion
        places = Dictionary(zip(partitions.lazy.map(\.partition), 0...)) { $1 }
    }

    /// Whether a response with these changes may have reached its size limit, so that more changes may follow.
    static func mayBeFull(_ changes: [ChosenChange]) -> Bool {
        changes.count >= maximumChanges || changes.reduce(0) { $0 + bytes(of: $1) } >= maximumBytes
    }

    private static func bytes(of change: ChosenChange) -> Int {
        change.key.bytes.count + (change.record.value?.count ?? 0)
    }

    var isFinished: Bool { completion == nil }
    var isGathering: Bool { !found.isEmpty }
    private var isFull: Bool { found.count >= Self.maximumChanges || foundBytes >= Self.maximumBytes }

    func fail() { completion.take()?(nil) }

    /// Collects new changes, and responds if a response is due.
    func update(changed: inout [PartitionChanges], retries: Bool, now: UInt64, _ look: WatchPollQueue.ChangeLookup) {
        guard !isFinished else { return }
        if isNew {
            // The starting partition varies. Otherwise busy partitions could fill every response and starve the rest.
            for step in partitions.indices { examine((step + Int(now % 65_536)) % partitions.count, look) }
            isNew = false
        } else {
            for index in changed.indices { examine(&changed[index], look) }
            if retries, !unfinished.isEmpty { for place in unfinished.sorted() { examine(place, look) } }
        }
        guard isComplete(now: now) else { return }
        let reached: [WatchedPartition] = partitions.indices.filter { !unconfirmed.contains($0) }.map { partitions[$0] }
        completion.take()?(.changes(exchange(&found, with: []), reached: reached, lost: lost, unable: unable))
    }

    private func isComplete(now: UInt64) -> Bool {
        if now >= deadline || isFull || !lost.isEmpty || !unable.isEmpty { return true }
        if hasInitialPositions, unconfirmed.isEmpty { return true }
        return !found.isEmpty && now >= askedAt + gatherMilliseconds
    }

    private func examine(_ news: inout PartitionChanges, _ look: WatchPollQueue.ChangeLookup) {
        guard let place = places[news.partition], !isFull else { return }
        guard unfinished.isEmpty, let version = partitions[place].version else { return examine(place, look) }
        if news.known?.after != version {
            news.known = (version, look(news.partition, version, [], Self.maximumChanges))
        }
        // The leader may still have this prefix's changes even if it has dropped those of other keys.
        guard case .told(let changes, let upTo)? = news.known?.changes, changes.count < Self.maximumChanges else {
            return examine(place, look)
        }
        partitions[place].version = upTo
        take(changes)
    }

    private func examine(_ place: Int, _ look: WatchPollQueue.ChangeLookup) {
        let watched: WatchedPartition = partitions[place]
        guard !isFull else { return }
        if !unfinished.isEmpty { unfinished.remove(place) }
        switch look(watched.partition, watched.version, prefix, Self.maximumChanges) {
        case .told(let changes, let upTo):
            if watched.version == nil { hasInitialPositions = true }
            partitions[place].version = upTo
            take(changes)
            // Changes of other keys count against the limit, so more may follow.
            if changes.count >= Self.maximumChanges { examine(place, look) }
        case .lost(let upTo):
            lost.append(watched.partition)
            partitions[place].version = upTo
        case .notYet:
            unfinished.insert(place)
            if isNew { unconfirmed.insert(place) }
            return
        case .notLeading, nil: unable.append(watched.partition)
        }
        if !unconfirmed.isEmpty { unconfirmed.remove(place) }
    }

    private func take(_ changes: [ChosenChange]) {
        for var change in changes where change.key.hasPrefix(prefix) && !change.key.isProbe {
            if !values, change.record.value != nil { change.record.value = [] }
            found.append(change)
            foundBytes += Self.bytes(of: change)
        }
    }
}
