import KVProtocols

/// Records information that watchers need later: which of this leader's writes came from a client, and which versions
/// the other members had before its election.
extension Leadership {
    /// Returns the origin of a write, and records a client's write if the leader does not know the key and is not in
    /// sync yet. Must be called before the leader writes the key.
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

    /// Records the members' newest version of the key. Must be called before that version is accepted as chosen, or
    /// restamped.
    func recordSettling(_ key: Key, _ version: Version, recent: inout RecentChanges, store: some ReplicaStore) {
        recent.settling = (key, version)
        if version > store.version(of: key).known ?? .zero { recent.learn(version, under: ballot) }
    }

    /// Records whether other members have a newer version of the key than this node. Must be called with the versions
    /// that the members had when this node was elected, or have now.
    func learn(_ key: Key, held: [(Int, Version)], of replica: inout ReplicaState) {
        guard let me = replica.electorate.index(of: replica.me) else { return }
        let highest = held.filter { $0.0 != me && $0.1.ballot < ballot }.map(\.1).max() ?? .zero
        if let before = replica.recent.unseen.unread[key] {
            // During a walk members report their current versions, which may be this leader's own writes.
            if highest > before || sync?.isWalking == true { replica.recent.forget(before: ballot) }
        } else if highest > held.first(where: { $0.0 == me })?.1 ?? .zero {
            replica.recent.learn(highest, under: ballot)
        }
    }
}
