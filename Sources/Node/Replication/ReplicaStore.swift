public import KVProtocols

/// One partition's durable state, as its `PartitionMachine` sees it. Changes are visible immediately, and become
/// durable later. Messages that depend on a change go into `Output.afterPersist`, and are sent only once all earlier
/// changes are on disk.
public protocol ReplicaStore {
    /// The state as last saved.
    var state: PartitionState { get }
    /// Whether the last saved state is on disk. A promise may be reported to a candidate or leader only then.
    var isStateDurable: Bool { get }
    /// An upper bound for every version that was ever put into this store, including before a restart, even if the
    /// version's record is gone.
    var highestVersion: Version { get }
    /// The digest of all records put and not purged, whether or not the backend still has them.
    var digest: PartitionDigest { get }
    /// The seed of the hash function that the digest uses. It is the same on every member.
    var digestSeed: UInt64 { get }

    /// The transaction record as last saved.
    var register: LookupResult<Register> { get }

    /// The highest version that the replica had stored when it was quarantined; `nil` if it is not quarantined.
    var quarantine: Version? { get }

    /// The digest's sum for one bucket. `digest` is altered for each record that failed its checksum, so that it
    /// differs from the other members' digests. This sum is not. O(1).
    func sum(ofBucket bucket: Int) -> UInt64

    func version(of key: Key) -> LookupResult<Version>
    func record(of key: Key) -> LookupResult<Record>

    /// Stores a record. `replacing` is the stored version, as far as it is known. `.absent` and `.found` are trusted
    /// and cost no lookup. With any other value, the store itself determines which version to subtract from its digest.
    mutating func put(_ key: Key, _ record: Record, replacing: LookupResult<Version>)
    /// Completes one earlier `put` that could not look up the version that it replaced, because the backend was
    /// unavailable: looks up that version and corrects the digest. Until all such puts are completed, `versions`
    /// returns `.unreadable`.
    /// - Returns: the key and the replaced version; `nil` if no key is left, or the backend is still unavailable. The
    ///   default implementation returns `nil`.
    mutating func settleReplacement() -> (key: Key, replaced: Version?)?
    mutating func purge(_ key: Key, replacing: Version)
    mutating func save(_ state: PartitionState)
    mutating func save(_ register: Register)
    mutating func save(quarantine: Version?)
    /// Recomputes the digest from the records that are left. This erases the evidence of a loss. O(keys).
    mutating func acceptLoss()
    /// Removes every record and the transaction record. The saved state is kept.
    mutating func wipe()

    /// At most `limit` of the keys that changed most recently before a restart, oldest first and each once, with their
    /// stored versions. The list may be incomplete if a complete list would be expensive. Missing keys only cost a
    /// walk, in which a leader compares every key of the digest buckets that differ.
    func lastChanges(limit: Int) -> [RecentVersions.Entry]

    /// Whether the key's version, or its record if `value` is set, can be read without waiting for a slow disk. If not,
    /// the store starts to fetch the data, and `Input.prefetched` follows. Reading the key anyway is correct, but
    /// blocks the node.
    func prefetch(_ key: Key, value: Bool) -> Bool

    /// Whether the machine's current step has started a fetch or encountered a pending fetch. Scans that need a fetch
    /// report the store as unreadable.
    var isPrefetching: Bool { get }

    /// The value that a leader writes to mark a key as absent. The leader does so when the key has no chosen record,
    /// but some member, possibly the leader itself, has a record that was not chosen. With `nil`, the leader writes a
    /// tombstone.
    var valueOfAbsentKey: [UInt8]? { get }

    /// Whether background scans, which no request waits for, may run now.
    var hasTimeForScans: Bool { get }

    /// Whether background work, which no request waits for, may continue in this turn of the node's event loop. If not,
    /// a later tick or resend resumes the work.
    var hasTimeInTurn: Bool { get }

    /// Whether a leader may start a batch of purges in this turn, even if that batch is not overdue.
    var hasTimeForPurgeBatch: Bool { get }

    /// Whether the disk, although it counts as full, can make this many more bytes durable and still store deletes. The
    /// default is `true`.
    func canStoreOnFullDisk(bytes: Int) -> Bool
    /// Whether this many more bytes of records fit into the space that the disk has for new replicas. The node reports
    /// a lack of that space to the controller, which then takes the node out of the move. The default is `true`.
    func hasSpaceForMove(bytes: Int) -> Bool
    /// Whether writes of further values should wait for a flush, because the disk may not have space for the writes
    /// that are still unflushed.
    var awaitsFlush: Bool { get }

    /// A page of the keys after `after`, with their unverified versions. A record whose version cannot be read is
    /// listed with `.zero`. The page either extends to `last` or has at least `limit` entries.
    func versions(after: Key?, through last: Key?, limit: Int) -> LookupResult<WalkPage>

    /// Finishes a verified page of keys and versions for sending: records that are known to fail their checksum get the
    /// version `.zero`.
    func finishWalkPage(_ page: WalkPage, after: Key?) -> WalkPage

    /// The tombstones among the next `limit` keys after `after`, in ascending order of key. Returns `nil` if the store
    /// can't be read, or if the cost of a page would not be bounded by the keys that it examines.
    func tombstones(after: Key?, limit: Int) -> WalkPage?
}

extension ReplicaStore {
    public func prefetch(_ key: Key, value: Bool) -> Bool { true }
    public mutating func settleReplacement() -> (key: Key, replaced: Version?)? { nil }
    public var isPrefetching: Bool { false }
    public var hasTimeInTurn: Bool { true }
    public var hasTimeForPurgeBatch: Bool { true }
    public func canStoreOnFullDisk(bytes: Int) -> Bool { true }
    public func hasSpaceForMove(bytes: Int) -> Bool { true }
    public var awaitsFlush: Bool { false }
    public var valueOfAbsentKey: [UInt8]? { nil }

    /// Whether the store has records but no partition state. Such a replica has forgotten its promises and must not be
    /// started, because it would mistake the partition for a new one and wipe it.
    public var hasLostState: Bool { state == .empty && digest != PartitionDigest() }
}

/// The result of a lookup in a store.
public enum LookupResult<Value: Sendable>: Sendable {
    case absent
    case found(Value)
    /// The stored record fails verification. It counts as neither present nor absent, and is replaced.
    case corrupt
    /// The store temporarily cannot determine whether there is a record. No decision may be based on this result, and
    /// any existing record is kept.
    case unreadable

    /// Whether the lookup has a definite result: the record is either present or absent.
    var isDefinite: Bool {
        switch self {
        case .absent, .found: true
        case .corrupt, .unreadable: false
        }
    }

    public var value: Value? {
        if case .found(let value) = self { value } else { nil }
    }
}

extension LookupResult: Equatable where Value: Equatable {}
extension LookupResult: Hashable where Value: Hashable {}
