public import KVProtocols

/// What the node needs to verify the scans of a listing (rule 14). A listing spans partitions, so the node exchanges
/// the messages itself, once for all of them. The getters are `mutating` to avoid a copy of the machine.
extension PartitionMachine {
    /// A change to the store. A version is `nil` for an absent key, and `.zero` if it could not be read.
    public typealias StoreChange = (key: Key, before: Version?, after: Version?)

    /// Whether scans are verified. They are under the same settings and quorums as gets.
    package var verifiesScans: Bool {
        mutating get { replica.verifiesReads && !replica.electorate.isReadQuorum(replica.ownBit) }
    }

    /// Whether the node is a reachable follower that this leader believes to have all its records.
    package mutating func isFollowerInSync(_ node: NodeID) -> Bool {
        guard let index = replica.electorate.index(of: node) else { return false }
        return replica.reachable & ~replica.ownBit & Electorate.bit(at: index) != 0
            && leadership?.isInSync(index) == true
    }

    /// A counter of the changes to the store, for `storeChanges(since:)`.
    package var storeChangeCount: UInt64 { mutating get { replica.recentChanges.changeCount } }

    /// The changes since `storeChangeCount` had this value; `nil` if some of them have been forgotten.
    package mutating func storeChanges(since count: UInt64) -> [StoreChange]? {
        replica.recentChanges.changes(since: count)?.map { ($0.key, $0.before, $0.after) }
    }

    /// The attested keys and versions that follow `after` and have the prefix, up to the page's `next`. The page can
    /// also contain keys before and after those.
    ///
    /// Returns `nil` if a scan has to finish first, or if the records differ from the digest. In that case the replica
    /// is now quarantined, and the caller must step it with `Input.corrupt`.
    /// - Parameter keyCount: the number of keys that the caller expects.
    package mutating func attestedPage(after: Key?, prefix: [UInt8], keyCount: Int, store: some ReplicaStore)
        -> WalkPage?
    {
        let first = Key(unchecked: prefix)
        let start: Key? = after.map { $0 >= first } == true ? after : replica.integrity.start(ofRangeWith: first)
        if let page = replica.integrity.recentPage(after: start) { return page }
        guard case .intact(let page) = replica.integrity.verify(after: start, keyCount: keyCount, store: store) else {
            return nil
        }
        return page
    }
}
