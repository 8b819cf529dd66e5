import KVProtocols

/// Records information that watchers need later: which of this leader's writes came from a client, and which versions
/// the other members had before its election.
extension Leadership {
    /// Returns why this leader is writing the key: as an ordinary write, or to restamp a version. If a client writes a
    /// key whose chosen record the leader does not know, and the leader is not in sync yet, the write is also recorded
    /// in `recent`. Must be called before the leader writes the key.
    func origin(
        of key: Key, isClientWrite: Bool, recent: inout RecentChanges, store: some ReplicaStore
    ) -> RecentRecords.Origin {
        guard !isKnown(key) else { return .written }
        guard isClientWrite else {
            defer { recent.settling = nil }
            return .settled(recent.settling?.key == key ? recent.settling?.version ?? .zero : .zero)
        }
        if !isComplete { recent.writeUnread(key, over: store.version(of: key).known ?? .zero, under: ballot) }
        return .written
    }

    /// Records the newest version of the key that any member reported. Must be called before that version is accepted
    /// as chosen, or restamped.
    func recordSettling(_ key: Key, _ version: Version, recent: inout RecentChanges, store: some ReplicaStore) {
        recent.settling = (key, version)
        if version > store.version(of: key).known ?? .zero { recent.learn(version, under: ballot) }
    }

    /// Compares the other members' versions of the key with this node's version, and records in the recent changes
    /// whether this node missed a change.
    /// - Parameter held: each member's index, with its version at the time of this node's election or its current
    ///   version.
    func learn(_ key: Key, held: [(Int, Version)], of replica: inout ReplicaState) {
        guard let me = replica.electorate.index(of: replica.me) else { return }
        let highest = held.filter { $0.0 != me && $0.1.ballot < ballot }.map(\.1).max() ?? .zero
        if let before = replica.recent.unseen.unread[key] {
            // During a walk (the comparison of every key), members report their current versions, which may be this
            // leader's own writes.
            if highest > before || sync?.isWalking == true { replica.recent.forget(before: ballot) }
        } else if highest > held.first(where: { $0.0 == me })?.1 ?? .zero {
            replica.recent.learn(highest, under: ballot)
        }
    }
}
