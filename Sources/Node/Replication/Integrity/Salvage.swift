import KVProtocols

/// Narrows corruption down to digest buckets, so that a replica without peers can serve the keys of all other buckets.
/// `RangeSums` cannot locate corruption that predates the start of the process, because it starts with only one sum,
/// for the whole partition.
struct Salvage: Sendable {
    /// A bit mask of the buckets whose records differ from the digest; `nil` until the first scan has finished.
    private(set) var suspectBuckets: UInt64?
    private(set) var isFinished = false
    private var bucketSums = [UInt64](repeating: 0, count: PartitionDigest.bucketCount)
    private var scannedUpTo: Key?

    /// Accounts for a write if its key has already been scanned.
    mutating func recordWrite(_ key: Key, delta: UInt64) {
        if let scannedUpTo, key <= scannedUpTo { bucketSums[PartitionDigest.bucket(of: key)] &+= delta }
    }

    /// Starts another scan for further corruption. The previous result applies until the new scan has finished.
    mutating func restart() {
        guard isFinished else { return }
        let last = suspectBuckets
        self = Salvage()
        suspectBuckets = last
    }

    mutating func step(keyCount: Int, store: some ReplicaStore) {
        let found = store.versions(after: scannedUpTo, through: nil, limit: keyCount)
        if case .unreadable = found { return }
        for entry in found.value?.entries ?? [] {
            // In a corrupt tree, a lookup can miss a record that a scan finds.
            if case .absent = store.record(of: entry.key) { continue }
            bucketSums[PartitionDigest.bucket(of: entry.key)] &+=
                PartitionDigest.hash(entry.key, entry.version, seed: store.digestSeed)
        }
        if let next = found.value?.next, scannedUpTo.map({ $0 < next }) ?? true { return scannedUpTo = next }
        isFinished = true
        suspectBuckets = bucketSums.indices.reduce(0) {
            bucketSums[$1] == store.sum(ofBucket: $1) ? $0 : $0 | 1 << UInt64($1)
        }
    }
}
