import KVProtocols

/// Support for watches: determines whether this node has every change since a version, and lists those changes.
///
/// The list of changes is `changesBeforeMark` followed by `changesSinceMark`. The point that divides them (`Mark`) does
/// not matter for watches.
extension RecentChanges {
    /// Clears the list of recent changes when the partition's records are wiped. No changes can be reported until
    /// `beginBallot` is called, because until then records may be chosen and purged without this node.
    mutating func wipe() {
        let count: UInt64 = changeCount
        self = RecentChanges(capacity: capacity)
        changeCount = count &+ 1
    }

    /// Starts tracking changes under a new ballot. Must be called when a higher ballot is promised.
    ///
    /// After a wipe, the list is complete again from this ballot on: this node stores every later write, and no later
    /// tombstone is purged before this node has stored it.
    mutating func beginBallot(_ ballot: Ballot) {
        if let unsyncedBallot = unseenChanges.clearWritesBeforeSync(isComplete: false) {
            markIncomplete(before: unsyncedBallot)
        }
        if completeAfter == nil { completeAfter = Version(ballot: ballot, sequence: 0) }
    }

    /// Records that this node, as the leader, now knows the chosen record of every key. Must be called at that moment.
    mutating func recordSyncCompleted() { _ = unseenChanges.clearWritesBeforeSync(isComplete: true) }

    /// Marks the history before this ballot as incomplete, because a change may have been chosen that the current
    /// members have not seen.
    mutating func markIncomplete(before ballot: Ballot) {
        guard let complete = completeAfter else { return }
        completeAfter = max(complete, Version(ballot: ballot, sequence: 0))
    }

    /// Marks the history up to this version as incomplete, because that part of the history contains transactions. The
    /// list of changes does not record which changes belong to one transaction, so watches cannot resume from older
    /// positions.
    mutating func markIncomplete(upTo version: Version) {
        if let complete = completeAfter { completeAfter = max(complete, version) }
    }

    /// Records a version that this node missed: other members had it when this node was elected under `ballot`, while
    /// this node had an older version of the key.
    mutating func recordMissedVersion(_ version: Version, under ballot: Ballot) {
        guard let complete = completeAfter, version > complete, version.ballot < ballot else { return }
        if !unseenChanges.addVersion(version, completeAfter: complete) { markIncomplete(before: ballot) }
    }

    /// Records that this node, leading under `ballot`, writes the key before it knows the other members' versions.
    /// - Parameter previousVersion: this node's version of the key before the write.
    mutating func recordWriteBeforeSync(_ key: Key, over previousVersion: Version, under ballot: Ballot) {
        if !unseenChanges.addWriteBeforeSync(key, over: previousVersion, under: ballot) {
            markIncomplete(before: ballot)
        }
    }

    struct ChangedKey {
        let key: Key
        /// The remembered versions, ascending.
        var versions: [Version]
        /// Whether the key's version decreased on this node, because its record was corrupt and was replaced by another
        /// member's record. If only this node had the higher version, that version was never chosen.
        var hasDecreased: Bool
    }

    /// The keys with a change after `version`, ascending. O(capacity).
    func changedKeys(after version: Version) -> [ChangedKey] {
        var found: [Key: (versions: Set<Version>, highest: Version, hasDecreased: Bool)] = [:]
        for part in [changesBeforeMark, changesSinceMark] {
            for change in part {
                let higher = [change.before, change.after].compactMap { $0 }.filter { $0 > version }
                var entry = found[change.key] ?? ([], .zero, false)
                // Also compare with the key's earlier changes, because `change.before` may not show the decrease: the
                // list gets an entry when an unreadable record is replaced, but not when the record becomes unreadable.
                if let after = change.after, after < entry.highest || after < change.before ?? .zero {
                    entry.hasDecreased = true
                }
                guard !higher.isEmpty || found[change.key] != nil else { continue }
                entry.versions.formUnion(higher)
                entry.highest = higher.reduce(entry.highest, max)
                found[change.key] = entry
            }
        }
        return found.sorted { $0.key < $1.key }.map { key, value in
            ChangedKey(key: key, versions: value.versions.sorted(), hasDecreased: value.hasDecreased)
        }
    }

    /// Whether this node has stored or restamped every change after `version`. The node must lead under `ballot`, and
    /// know the chosen record of every key.
    ///
    /// There are three kinds of change that this node may have missed:
    ///
    /// - A change that was overwritten before it reached this node. It left a gap in its leader's sequence numbers,
    ///   unless it was that leader's last change. A later leader could have overwritten such a last change without a
    ///   trace, so the result is `false` if a later leader, other than this node, made any change.
    /// - A change that was never overwritten. This node found it when it compared every key.
    /// - A change that this node overwrote, without reading it, before that comparison had finished. Such changes are
    ///   in `unseenChanges`.
    func hasAllChanges(after version: Version, under ballot: Ballot) -> Bool {
        guard let complete = completeAfter, version >= complete else { return false }
        var stored: Set<Version> = []
        for change in changedKeys(after: version) { stored.formUnion(change.versions) }
        for (_, entry) in records.entriesByVersion(after: version) {
            if case .restamped(let original) = entry.origin { stored.insert(original) }
        }
        func isUnreportedEarlierWrite(_ candidate: Version) -> Bool { candidate > version && candidate.ballot < ballot }
        guard unseenChanges.versions.allSatisfy({ !isUnreportedEarlierWrite($0) || stored.contains($0) }) else {
            return false
        }
        let unreportedWrites = stored.filter(isUnreportedEarlierWrite).sorted()
        guard !unreportedWrites.isEmpty else { return hasSeenChange(of: version) }
        return unreportedWrites.enumerated().allSatisfy { index, next in
            next.ballot == version.ballot && next.sequence == version.sequence + UInt64(index) + 1
        }
    }

    /// Whether this node has seen a change with this version. A leader that knows the chosen record of every key has
    /// seen the newest change of each key.
    private func hasSeenChange(of version: Version) -> Bool {
        version.sequence == 0 || version == completeAfter || unseenChanges.versions.contains(version)
            || changesBeforeMark.contains { $0.after == version || $0.before == version }
            || changesSinceMark.contains { $0.after == version || $0.before == version }
    }
}
