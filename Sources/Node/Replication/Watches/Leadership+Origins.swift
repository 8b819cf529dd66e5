import KVProtocols

/// Records information that watchers need later: which of this leader's writes came from a client, and which versions
/// the other members had before its election.
extension Leadership {
    /// Returns why this leader is writing the key: as an ordinary write, or to restamp a version. If a client writes a
    /// key whose chosen record the leader does not know, and the leader has not completed its sync, the write is also
    /// recorded in `recent`. Must be called before the leader writes the key.
    func recordWriteOrigin(
        of key: Key, isClientWrite: Bool, recent: inout RecentChanges, store: some ReplicaStore
    ) -> RecentRecords.Origin {
        guard !isKnown(key) else { return .written }
        guard isClientWrite else {
            defer { recent.pendingRestamp = nil }
            return .restamped(recent.pendingRestamp?.key == key ? recent.pendingRestamp?.version ?? .zero : .zero)
        }
        if !knowsAllKeys {
            recent.recordWriteBeforeSync(key, over: store.version(of: key).reportedVersion ?? .zero, under: ballot)
        }
        return .written
    }

    /// Records the newest version of the key that any member reported. Must be called before the leader either treats
    /// that version as chosen or restamps it.
    func recordNewestReportedVersion(
        _ key: Key, _ version: Version, recent: inout RecentChanges, store: some ReplicaStore
    ) {
        recent.pendingRestamp = (key, version)
        if version > store.version(of: key).reportedVersion ?? .zero {
            recent.recordMissedVersion(version, under: ballot)
        }
    }

    /// Compares the other members' versions of the key with this node's version, and records in the recent changes
    /// whether this node missed a change.
    /// - Parameter memberVersions: each member's index, and that member's version of the key. The version is either the
    ///   one that the member had when this node was elected, or the member's current one.
    func recordMissedChanges(_ key: Key, memberVersions: [(Int, Version)], of replica: inout ReplicaState) {
        guard let localIndex = replica.electorate.index(of: replica.localNode) else { return }
        let highest = memberVersions.filter { $0.0 != localIndex && $0.1.ballot < ballot }.map(\.1).max() ?? .zero
        if let overwrittenVersion = replica.recentChanges.unseenChanges.keysWrittenBeforeSync[key] {
            // During a walk (the comparison of every key), members report their current versions, which may be this
            // leader's own writes.
            if highest > overwrittenVersion || sync?.isWalking == true {
                replica.recentChanges.markIncomplete(before: ballot)
            }
        } else if highest > memberVersions.first(where: { $0.0 == localIndex })?.1 ?? .zero {
            replica.recentChanges.recordMissedVersion(highest, under: ballot)
        }
    }
}
