import KVPlacement
import KVProtocols

/// A group of related moves, which operators see as one task. It lasts until its last move has finished. It is stored,
/// so that a restarted controller can report the end of a task that an earlier process started.
struct MoveTask: Hashable, Sendable, Codable {
    enum Kind: String, Hashable, Sendable, Codable {
        /// The replicas of a failed node are rebuilt on other nodes.
        case repair
        /// All replicas move off a node.
        case drain
        /// Replicas and leaders are rebalanced across the nodes.
        case rebalance
    }

    var kind: Kind
    /// The node that loses its replicas; 0 for rebalancing.
    let node: NodeID
    /// The name of `node`; empty for rebalancing.
    let name: String
    /// The start time in milliseconds since 1970. Unlike `startedAt`, it stays valid after a restart of the controller.
    let begunAt: Int
    /// The start time by this process's monotonic clock.
    var startedAt: Int
    /// The number of partitions that the node held when the task started. For rebalancing, the number of partitions
    /// that have started to move.
    var partitions: Int
    /// The number of keys that completed moves have copied, as far as leaders have reported them. `bytes` is the
    /// corresponding number of bytes.
    var keys: UInt64 = 0
    var bytes: UInt64 = 0
    /// The time of the next progress report, by this process's monotonic clock.
    var tellAt: Int
    /// The interval between progress reports, in milliseconds. It doubles each time, so that long tasks don't fill the
    /// event log.
    var tellAfter = MoveTask.firstReportDelay

    static let firstReportDelay = 10_000

    init(_ kind: Kind, node: NodeID = NodeID(0), name: String = "", partitions: Int, now: Int, wall: Int) {
        self.kind = kind
        self.node = node
        self.name = name
        self.partitions = partitions
        startedAt = now
        begunAt = wall
        tellAt = now + MoveTask.firstReportDelay
    }

    /// Converts the times that an earlier process stored to this process's monotonic clock.
    mutating func resume(now: Int, wall: Int) {
        startedAt = now - max(0, wall - begunAt)
        tellAt = now + tellAfter
    }

    /// Whether a membership in the middle of a move belongs to this task.
    func includes(_ membership: Membership) -> Bool {
        guard let previous = membership.previous else { return false }
        switch kind {
        case .repair, .drain: return previous.contains(node) && !membership.members.contains(node)
        case .rebalance: return true
        }
    }
}

/// Measures the speed at which leaders copy moving partitions, from the progress in their heartbeats.
struct MoveSpeed {
    struct Entry: Hashable {
        var epoch: UInt64
        var ballot: Ballot
        /// The number of keys that had been copied at the first report, which arrived at `firstAt`. The speed is
        /// measured from this baseline.
        var firstKeys: UInt64
        var firstAt: Int
        var latest: Heartbeat.Progress
        var latestAt: Int
    }

    private(set) var entries: [PartitionID: Entry] = [:]

    mutating func recordProgress(_ leading: Heartbeat.Leading, now: Int) {
        let old = entries[leading.partition]
        // If the heartbeat reports no progress, keep the last report. Its totals are added to the task when the move
        // finishes.
        guard let progress = leading.progress else { return }
        if let old, (old.epoch, old.ballot) > (leading.epoch, leading.ballot) { return }
        var entry = Entry(
            epoch: leading.epoch, ballot: leading.ballot, firstKeys: progress.keys, firstAt: now, latest: progress,
            latestAt: now)
        // Keep the baseline, unless the leader has restarted its scan of the partition.
        if let old, (old.epoch, old.ballot) == (leading.epoch, leading.ballot), old.latest.keys <= progress.keys {
            (entry.firstKeys, entry.firstAt) = (old.firstKeys, old.firstAt)
        }
        entries[leading.partition] = entry
    }

    /// The estimated milliseconds until the leader has scanned the whole partition, from its speed so far; `nil` while
    /// there is no measurement.
    func millisecondsLeft(_ partition: PartitionID, epoch: UInt64) -> Int? {
        guard let entry = entries[partition], entry.epoch == epoch else { return nil }
        let (keys, time) = (entry.latest.keys - entry.firstKeys, entry.latestAt - entry.firstAt)
        guard keys > 0, time > 0 else { return nil }
        let left = Double(entry.latest.keysLeft) * Double(time) / Double(keys)
        return left < 1e12 ? Int(left) : nil
    }

    /// Removes the partition's entry, and returns the entry's last progress if the entry belongs to `epoch`.
    mutating func removeEntry(_ partition: PartitionID, epoch: UInt64) -> Heartbeat.Progress? {
        guard let entry = entries.removeValue(forKey: partition), entry.epoch == epoch else { return nil }
        return entry.latest
    }

    mutating func retainEntries(where isNeeded: (PartitionID, Entry) -> Bool) {
        entries = entries.filter { isNeeded($0.key, $0.value) }
    }
}
