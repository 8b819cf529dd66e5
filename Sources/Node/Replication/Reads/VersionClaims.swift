public import KVProtocols

/// A leader's statement of its versions of some keys, for another replica to confirm (rule 14).
public struct VersionClaim: Hashable, Sendable {
    /// The maximum number of keys in one claim. The leader attests any further keys locally, by checking them against
    /// its own digest.
    public static let maximumKeys = 32_768

    public var keys: [Key]
    /// A checksum of the digest buckets that contain the keys (not a bit mask of buckets). Replicas with the same
    /// checksum have stored the same records in those buckets. Without comparing this checksum, a lagging replica could
    /// confirm a stale version that the leader's corrupt store also returns.
    public var buckets: UInt64
    /// A checksum of the versions that the store returns for the keys.
    public var versions: UInt64

    public init(keys: [Key], buckets: UInt64, versions: UInt64) {
        self.keys = keys
        self.buckets = buckets
        self.versions = versions
    }

    /// Computes the claim that this store would make. Looks up each key once, and passes the key and its version to
    /// `onLookup`.
    init(_ keys: [Key], store: some ReplicaStore, onLookup: (Key, Version?) -> Void = { _, _ in }) {
        self.init(keys: keys, buckets: 0, versions: 0)
        for key in keys {
            let version = store.version(of: key).reportedVersion
            onLookup(key, version)
            buckets &+= store.sum(ofBucket: PartitionDigest.bucket(of: key))
            if let version { versions &+= PartitionDigest.hash(key, version, seed: store.digestSeed) }
        }
    }
}

/// The key versions that waiting operations depend on, and the progress of their verification. A key's version is kept
/// from the time the leader claims it until no operation needs the key.
struct VersionClaims: Sendable {
    private struct Entry: Sendable {
        var version: Version?
        /// The confirmation round that carries the claim; 0 once this node has written the key itself, because the
        /// version then needs no confirmation.
        var round: UInt64
        /// The last round in which an operation needed the key.
        var lastNeededRound: UInt64
        var isForWrite: Bool
    }

    private struct SentClaim: Sendable {
        let round: UInt64
        let keys: [Key]
        var isConfirmed: Bool = false
    }

    private var entries: [Key: Entry] = [:]
    private var unsentKeys: [Key] = []
    private var openClaims: [SentClaim] = []
    /// The last round whose claim is no longer awaited. All claims up to this round have been confirmed or dropped.
    private var lastClosedRound: UInt64 = 0

    var isEmpty: Bool { entries.isEmpty }

    /// The oldest round whose claim still awaits a response.
    var firstOpenRound: UInt64? { openClaims.first?.round }

    /// Adds the key to the claim of `round`, which is the next round to be sent. Returns whether the key's version is
    /// verified already.
    /// - Parameter inFlightVersion: the version of a write in flight, which the leader knows without its backend.
    mutating func addKeyAndCheckVerified(_ key: Key, in round: UInt64, inFlightVersion: Version?, isForWrite: Bool)
        -> Bool
    {
        if let index = entries.index(forKey: key) {
            entries.values[index].lastNeededRound = round
            if isForWrite { entries.values[index].isForWrite = true }
            return entries.values[index].round <= lastClosedRound
        }
        if inFlightVersion == nil {
            guard unsentKeys.count < VersionClaim.maximumKeys else { return false }
            unsentKeys.append(key)
        }
        entries[key] = Entry(
            version: inFlightVersion, round: inFlightVersion == nil ? round : 0, lastNeededRound: round,
            isForWrite: isForWrite)
        return inFlightVersion != nil
    }

    /// Returns the claim to send with this round, and records it as sent. Returns `nil` if no key needs a claim.
    mutating func takeClaim(in round: UInt64, store: some ReplicaStore) -> VersionClaim? {
        guard !unsentKeys.isEmpty else { return nil }
        let keys = unsentKeys
        unsentKeys = []
        openClaims.append(SentClaim(round: round, keys: keys))
        return VersionClaim(keys, store: store) { key, version in
            guard let index = entries.index(forKey: key), entries.values[index].round == round else { return }
            entries.values[index].version = version
        }
    }

    mutating func confirm(_ round: UInt64) {
        if let index = openClaims.firstIndex(where: { $0.round == round }) { openClaims[index].isConfirmed = true }
    }

    /// Stops waiting for the claims that are confirmed or whose round is at most `lastAbandonedRound`, in the order of
    /// their rounds. The unconfirmed claims among them are dropped, so their keys are attested locally.
    mutating func closeRounds(abandoningUpTo lastAbandonedRound: UInt64) {
        var closed = 0
        for claim in openClaims {
            guard claim.isConfirmed || claim.round <= lastAbandonedRound else { break }
            if !claim.isConfirmed {
                for key in claim.keys where entries[key]?.round == claim.round { entries[key] = nil }
            }
            lastClosedRound = claim.round
            closed += 1
        }
        openClaims.removeFirst(closed)
    }

    mutating func recordWrite(_ key: Key, _ version: Version?) {
        guard !entries.isEmpty, let index = entries.index(forKey: key) else { return }
        entries.values[index].version = version
        entries.values[index].round = 0
    }

    func isVerified(_ key: Key, version: Version?) -> Bool {
        entries[key].map { $0.round <= lastClosedRound && $0.version == version } ?? false
    }

    /// Whether a write waits for the key's claim. Later writes of the key must not overtake that write.
    func delaysWrites(of key: Key) -> Bool {
        !entries.isEmpty && entries[key].map { $0.isForWrite && $0.round > lastClosedRound } ?? false
    }

    /// Forgets the keys that no operation has needed since `round`.
    mutating func forget(before round: UInt64) {
        // Reserve capacity, because about as many keys will be claimed again before the next call.
        var kept = [Key: Entry](minimumCapacity: min(entries.count, 128))
        for (key, entry) in entries where entry.lastNeededRound >= round || entry.round > lastClosedRound {
            kept[key] = entry
        }
        entries = kept
    }
}
