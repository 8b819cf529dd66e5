import KVProtocols

/// A leader's log of the last chosen changes of its partition, for watchers. It is created when somebody first asks and
/// dropped when nobody does any more.
///
/// Proposals are reported in the order of their numbers, whatever order they were chosen in, so a single version states
/// a watcher's position. The log is bounded; older changes are recovered from what the node remembers
/// (`PartitionMachine.recover`).
struct ChangeLog: Sendable {
    static let maximumEntries = 1_024
    /// The limit of bytes in keys and values. The newest entry is kept whatever its length.
    static let maximumBytes = 256 << 10
    /// The time in milliseconds without a question after which nobody seems to watch any more.
    static let idleTimeout: UInt64 = 30_000

    /// The log contains every chosen change with a higher version than this, up to `next`.
    private(set) var floor: Version
    /// The changes in ascending order of versions.
    private var entries: [ChosenChange] = []
    private var bytes = 0
    /// The number of the next proposal to report: all before it are chosen.
    private(set) var next: UInt64
    /// Nothing is reported before the proposals up to this one are chosen: they replaced records that can't be reported
    /// any more.
    let silentUpTo: UInt64
    private(set) var askedAt: UInt64
    private var prefixes = WatchedPrefixes()
    /// Versions of leaders that are unknown here, each with the confirmation round that shows whether there is such a
    /// leader.
    private(set) var doubted: [Version: UInt64] = [:]
    private static let maximumDoubted = 256
    /// Whether the log exists only in case the previous leader's arrives.
    var isProvisional = false
    /// The last version of each earlier leader whose log this one continues.
    private var ends: [Version] = []
    private static let maximumEnds = 16

    /// - Parameters:
    ///   - ballot: the leader's own.
    ///   - next: its first proposal that is not chosen, or the next one that it will make.
    ///   - proposed: the last proposal that it made.
    init(ballot: Ballot, next: UInt64, proposed: UInt64, now: UInt64) {
        floor = Version(ballot: ballot, sequence: proposed)
        self.next = next
        silentUpTo = proposed
        askedAt = now
    }

    var isSilent: Bool { next <= silentUpTo }

    /// Notes a question for the changes of the keys with this prefix.
    mutating func watch(_ prefix: [UInt8], now: UInt64) {
        // Once a second is often enough to look through all prefixes.
        if now / 1_000 != askedAt / 1_000 { prefixes.forget(unwatchedSince: now - min(now, Self.idleTimeout)) }
        askedAt = now
        prefixes.watch(prefix, floor: floor, now: now)
    }

    mutating func doubt(_ version: Version, until round: UInt64) {
        if doubted.count >= Self.maximumDoubted { doubted = [:] }
        doubted[version] = round
    }

    /// Forgets a doubted version once the answer is known: the answer holds for one question only.
    mutating func endDoubt(of version: Version) { doubted[version] = nil }

    /// The proposal `next` is chosen. `change` is `nil` for a renewal, or if its record is reported or replaced.
    mutating func tell(_ change: ChosenChange?) {
        next += 1
        // A probe's large value would displace the changes that watchers still need.
        guard let change, change.record.version > floor, !change.key.isProbe else { return }
        entries.append(change)
        bytes += change.bytes
        trim()
    }

    /// Prepends older changes, in ascending order: the log now reaches back to `version`, if there is room for them.
    mutating func recover(_ older: [ChosenChange], downTo version: Version) {
        entries.insert(contentsOf: older, at: 0)
        bytes += older.reduce(0) { $0 + $1.bytes }
        floor = version
        trim()
    }

    /// Prepends the log of the previous leader, which must have been the last to commit anything before `ballot`.
    mutating func inherit(_ history: ChangeHistory, under ballot: Ballot) {
        isProvisional = false
        guard floor <= Version(ballot: ballot, sequence: 0), history.floor < floor else { return }
        ends = history.ends
        recover(history.changes.filter { $0.record.version <= floor }, downTo: history.floor)
    }

    /// The newest changes that fit in about `maximumBytes` on the wire, for the next leader.
    func history(under ballot: Ballot, maximumBytes: Int) -> ChangeHistory {
        let ends = Array((ends + [Version(ballot: ballot, sequence: next - 1)]).suffix(Self.maximumEnds))
        var floor = ends.count < Self.maximumEnds ? floor : max(floor, ends[0])
        var bytes = 0
        for entry in entries.reversed() where bytes <= maximumBytes {
            bytes += entry.bytes + 16
            if bytes > maximumBytes { floor = max(floor, entry.record.version) }
        }
        return ChangeHistory(floor: floor, changes: entries.filter { $0.record.version > floor }, ends: ends)
    }

    /// Whether a version of an earlier leader falls between two inherited logs, where no change was committed.
    func skips(_ version: Version) -> Bool {
        guard let first = ends.first, version > first else { return false }
        return !ends.contains { $0.ballot == version.ballot && $0 >= version }
    }

    /// Drops a quarter of the entries at a time: removing the first entry alone would cost as much.
    private mutating func trim() {
        guard entries.count > 1, entries.count > ChangeLog.maximumEntries || bytes > ChangeLog.maximumBytes else {
            return
        }
        var dropped = 0
        while dropped < entries.count - 1,
            entries.count - dropped > ChangeLog.maximumEntries * 3 / 4 || bytes > ChangeLog.maximumBytes * 3 / 4
        {
            bytes -= entries[dropped].bytes
            prefixes.keep(entries[dropped])
            dropped += 1
        }
        floor = max(floor, entries[dropped - 1].record.version)
        entries.removeFirst(dropped)
    }

    /// The changes after `version`, at most `limit` unless a transaction has more, oldest first, and whether they are
    /// all. O(log entries + those returned).
    func changes(after version: Version, limit: Int) -> (changes: ArraySlice<ChosenChange>, areAll: Bool) {
        var low = 0
        var high = entries.count
        while low < high {
            let middle = (low + high) / 2
            if entries[middle].record.version > version { high = middle } else { low = middle + 1 }
        }
        var end = min(entries.count, low + limit)
        while end > low, end < entries.count, let transaction = entries[end - 1].transaction,
            entries[end].transaction == transaction
        { end += 1 }
        return (entries[low..<end], end == entries.count)
    }

    /// The changes of a watched prefix from after `version` up to `floor`; `nil` if one may be missing.
    func droppedChanges(of prefix: [UInt8], after version: Version) -> [ChosenChange]? {
        prefixes.changes(of: prefix, after: version, upTo: floor)
    }
}
