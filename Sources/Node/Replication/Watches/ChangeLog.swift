import KVProtocols

/// A leader's log of the most recently chosen changes in its partition, for watchers. It is created on the first watch
/// request, and dropped when the requests stop.
///
/// Proposals are reported in sequence order, regardless of the order in which they were chosen, so a single version
/// identifies a watcher's position. The log is bounded. If a watcher needs older changes, `Leadership.extendLog` looks
/// for them in the replica's `RecentChanges`.
struct ChangeLog: Sendable {
    static let maximumEntries = 1_024
    /// The limit for the total size of keys and small values, and a separate one for the large values in memory. The
    /// newest entry is kept regardless of its size.
    static let maximumBytes = 256 << 10
    /// The least time in milliseconds for which a new change may exceed those limits. Bulk writes can commit more than
    /// the limits at a time, before even the fastest watcher can ask for it.
    static let gracePeriod: UInt64 = 1_000
    /// The multiple of the limits that applies to changes within their grace period.
    static let burstFactor = 8
    /// The time in milliseconds without a watch request after which the watchers are assumed to be gone.
    static let idleTimeout: UInt64 = 30_000

    /// The version after which the log starts. The log contains every chosen change after this version and before the
    /// proposal `nextSequence`.
    private(set) var startVersion: Version
    /// The changes in ascending order of versions. Those with a large value have an empty one instead.
    private var entries: [ChosenChange] = []
    private var bytes = 0
    private var largeValues = LargeValues()
    /// The changes up to this version are past their grace period.
    private var agedVersion: Version
    /// The next value of `agedVersion`, and the time from which it applies.
    private var aging: (version: Version, dueAt: UInt64)
    /// The sequence number of the next proposal to report. All earlier proposals are chosen.
    private(set) var nextSequence: UInt64
    /// The last proposal made before the log was created. Nothing is reported until all proposals up to it are chosen,
    /// because the records that those proposals replaced can no longer be reported.
    let lastSequenceBeforeCreation: UInt64
    private(set) var lastRequestAt: UInt64
    private var prefixes = WatchedPrefixes()
    /// Watchers' positions that have a higher ballot than this leader's, and so suggest a later leader that this one
    /// does not know of. Each is mapped to the confirmation round that will show whether that later leader exists.
    private(set) var unverifiedVersions: [Version: UInt64] = [:]
    private static let maximumUnverifiedVersions = 256
    /// Whether the log has no watchers yet, and exists only to continue the previous leader's log if that log arrives.
    var isProvisional = false
    /// The last version of each earlier leader whose log this one continues.
    private var predecessorEnds: [Version] = []
    private static let maximumPredecessorCount = 16

    /// - Parameters:
    ///   - ballot: the leader's ballot.
    ///   - nextSequence: the leader's first unchosen proposal, or its next proposal if all are chosen.
    ///   - lastProposedSequence: the leader's last proposal.
    init(ballot: Ballot, nextSequence: UInt64, lastProposedSequence: UInt64, now: UInt64) {
        startVersion = Version(ballot: ballot, sequence: lastProposedSequence)
        agedVersion = startVersion
        aging = (startVersion, now)
        self.nextSequence = nextSequence
        lastSequenceBeforeCreation = lastProposedSequence
        lastRequestAt = now
    }

    /// Whether a proposal that was made before the log was created has yet to be appended.
    var awaitsEarlierProposals: Bool { nextSequence <= lastSequenceBeforeCreation }

    /// Records a watch request for the keys with this prefix.
    mutating func recordWatchRequest(_ prefix: [UInt8], now: UInt64) {
        // It is enough to remove the prefixes without watchers once a second.
        if now / 1_000 != lastRequestAt / 1_000 {
            prefixes.removePrefixes(unwatchedSince: now - min(now, Self.idleTimeout))
        }
        lastRequestAt = now
        prefixes.watch(prefix, logStart: startVersion, now: now)
    }

    /// Adds a version to `unverifiedVersions`. Its check is complete once this confirmation round is confirmed.
    mutating func beginLaterLeaderCheck(_ version: Version, until round: UInt64) {
        if unverifiedVersions.count >= Self.maximumUnverifiedVersions { unverifiedVersions = [:] }
        unverifiedVersions[version] = round
    }

    /// Removes a version from `unverifiedVersions` once it has been checked, because the result is valid for one
    /// request only.
    mutating func endLaterLeaderCheck(of version: Version) { unverifiedVersions[version] = nil }

    /// Advances past the proposal `nextSequence`, which has been chosen, and appends its change. `change` is `nil` for
    /// a put with `Condition.renewal` that left the value unchanged, or if the proposal's record was already reported
    /// or replaced.
    mutating func appendChosen(_ change: ChosenChange?) {
        nextSequence += 1
        // Writes to probe keys are left out, because their large values would displace the changes that watchers still
        // need.
        guard var change, change.record.version > startVersion, !change.key.isProbe else { return }
        largeValues.take(from: &change.record)
        entries.append(change)
        bytes += change.bytes
        trim()
    }

    /// Ends the grace period of the changes that are old enough, and drops those that exceed the limits.
    mutating func age(now: UInt64) {
        guard now >= aging.dueAt else { return }
        agedVersion = max(agedVersion, aging.version)
        aging = (entries.last?.record.version ?? startVersion, now + Self.gracePeriod)
        trim()
    }

    /// Prepends older changes, which must be in ascending order. If they fit, the log then starts at `version`.
    mutating func prepend(_ older: [ChosenChange], downTo version: Version) {
        var older: [ChosenChange] = older
        for index in older.indices { largeValues.take(from: &older[index].record) }
        entries.insert(contentsOf: older, at: 0)
        bytes += older.reduce(0) { $0 + $1.bytes }
        agedVersion = max(agedVersion, startVersion)
        startVersion = version
        trim()
    }

    /// Prepends the log of the previous leader, which must have been the last to commit anything before `ballot`.
    mutating func inherit(_ history: ChangeHistory, under ballot: Ballot) {
        isProvisional = false
        guard startVersion <= Version(ballot: ballot, sequence: 0), history.floor < startVersion else { return }
        predecessorEnds = history.lastVersions
        prepend(history.changes.filter { $0.record.version <= startVersion }, downTo: history.floor)
    }

    /// The newest changes that fit in about `maximumBytes` on the wire, for the next leader.
    func history(under ballot: Ballot, maximumBytes: Int) -> ChangeHistory {
        let ends = Array(
            (predecessorEnds + [Version(ballot: ballot, sequence: nextSequence - 1)]).suffix(
                Self.maximumPredecessorCount))
        var floor = ends.count < Self.maximumPredecessorCount ? startVersion : max(startVersion, ends[0])
        var (newestFirst, bytes): ([ChosenChange], Int) = ([], 0)
        for entry in entries.reversed() where entry.record.version > floor {
            let change: ChosenChange? = withValue(entry)
            bytes += (change?.bytes ?? 0) + 16
            if let change, bytes <= maximumBytes { newestFirst.append(change) } else { floor = entry.record.version }
        }
        return ChangeHistory(floor: floor, changes: newestFirst.reversed(), lastVersions: ends)
    }

    /// An entry with its value; `nil` if only the store has that value.
    func withValue(_ entry: ChosenChange) -> ChosenChange? {
        guard largeValues.size(of: entry.record.version) != nil else { return entry }
        var change: ChosenChange = entry
        change.record.value = largeValues.value(of: entry.record.version)
        return change.record.isTombstone ? nil : change
    }

    /// Whether a version of an earlier leader falls in a gap between two inherited logs, where no change was committed.
    func isInGap(_ version: Version) -> Bool {
        guard let first = predecessorEnds.first, version > first else { return false }
        return !predecessorEnds.contains { $0.ballot == version.ballot && $0 >= version }
    }

    /// Drops the oldest entries if the log exceeds its limits. A quarter is dropped at a time, because removing one
    /// entry from the front of the array costs as much as removing many.
    private mutating func trim() {
        largeValues.release { [agedVersion, newest = entries.last?.record.version] version in
            version == newest ? .max : Self.maximumBytes * (version <= agedVersion ? 1 : Self.burstFactor)
        }
        guard exceedsLimits(from: 0, quarters: 4) else { return }
        var dropped = 0
        while exceedsLimits(from: dropped, quarters: 3) {
            let entry: ChosenChange = entries[dropped]
            bytes -= entry.bytes
            prefixes.retainIfWatched(entry, isLarge: largeValues.size(of: entry.record.version) != nil)
            largeValues.removeOldest(entry.record.version)
            dropped += 1
        }
        startVersion = max(startVersion, entries[dropped - 1].record.version)
        entries.removeFirst(dropped)
    }

    /// Whether the entries from `index` on, whose size is `bytes`, exceed this share of the limits for the first one.
    private func exceedsLimits(from index: Int, quarters: Int) -> Bool {
        guard index < entries.count - 1 else { return false }
        let quarters = entries[index].record.version <= agedVersion ? quarters : quarters * Self.burstFactor
        return entries.count - index > Self.maximumEntries / 4 * quarters || bytes > Self.maximumBytes / 4 * quarters
    }

    /// The entries after `version`, oldest first, without their large values. `areAll` is `true` if no further changes
    /// follow. Returns at most `limit`, except to complete a transaction. O(log(entries) + changes returned).
    /// - Parameter valuePrefix: the page also ends once the large values under this prefix reach `Changes.pageBytes`.
    func changes(after version: Version, limit: Int, valuePrefix: [UInt8]? = nil) -> (
        changes: ArraySlice<ChosenChange>, areAll: Bool
    ) {
        var low = 0
        var high = entries.count
        while low < high {
            let middle = (low + high) / 2
            if entries[middle].record.version > version { high = middle } else { low = middle + 1 }
        }
        var (end, valueBytes): (Int, Int) = (low, 0)
        while end < entries.count, end - low < limit, valueBytes < Changes.pageBytes {
            if let size = largeValues.size(of: entries[end].record.version), let valuePrefix,
                entries[end].key.hasPrefix(valuePrefix)
            {
                valueBytes += size
            }
            end += 1
        }
        while end > low, end < entries.count, let transaction = entries[end - 1].transaction,
            entries[end].transaction == transaction
        { end += 1 }
        return (entries[low..<end], end == entries.count)
    }

    /// The changes of a watched prefix that were trimmed from the log: those after `version` and up to `startVersion`.
    /// Returns `nil` if a change may be missing.
    func droppedChanges(of prefix: [UInt8], after version: Version) -> [ChosenChange]? {
        prefixes.changes(of: prefix, after: version, upTo: startVersion)
    }
}
