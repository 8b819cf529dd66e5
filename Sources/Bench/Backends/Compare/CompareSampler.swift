package import KVProtocols

/// Draws a uniform sample from a stream of keys and values. It holds at most 125% of its key and byte limits, plus one
/// entry.
///
/// The sampler keeps the keys with the lowest hashes. The sample therefore does not favour small values or depend on
/// the order of the stream, and is the same in every run.
package struct CompareSampler {
    private struct Entry {
        let hash: UInt64
        let key: Key
        let value: [UInt8]

        var bytes: Int { key.bytes.count + value.count }
    }

    private let maximumKeys: Int
    private let maximumBytes: Int
    private var entries: [Entry] = []
    /// The lowest hash that was evicted to stay within the limits. Keys with this or a higher hash are rejected,
    /// because admitting them into leftover space would favour small values.
    private var cutoffHash: UInt64?
    /// The length of the keys and values in memory.
    package private(set) var heldBytes = 0
    package private(set) var seenCount = 0

    /// - Throws: `.invalid` unless `keys` is 1 to `CompareData.maximumKeyCount`.
    package init(keys: Int, bytes: Int = CompareData.budgetBytes) throws(StorageError) {
        guard 1...CompareData.maximumKeyCount ~= keys else {
            throw StorageError(.invalid, "--keys must be 1 to \(CompareData.maximumKeyCount)")
        }
        maximumKeys = keys
        maximumBytes = bytes
    }

    package mutating func add(_ key: Key, _ value: [UInt8]) {
        seenCount += 1
        let entry = Entry(hash: CompareSampler.hash(key), key: key, value: value)
        if let cutoffHash, entry.hash >= cutoffHash { return }
        entries.append(entry)
        heldBytes += entry.bytes
        if entries.count > maximumKeys + maximumKeys / 4 || heldBytes > maximumBytes + maximumBytes / 4 { evict() }
    }

    /// Returns the sample; `nil` if nothing was added.
    package mutating func finish() -> CompareData? {
        evict()
        guard !entries.isEmpty else { return nil }
        let sorted = entries.map { (partition: $0.key.partition(of: BenchKeys.partitionCount), entry: $0) }
            .sorted { ($0.partition, $0.entry.key) < ($1.partition, $1.entry.key) }
        return CompareData(
            keys: BenchKeys(sorted: sorted.map(\.entry.key)), values: .sampled(sorted.map(\.entry.value)))
    }

    private mutating func evict() {
        entries.sort { ($0.hash, $0.key) < ($1.hash, $1.key) }
        var kept: [Entry] = []
        heldBytes = 0
        for entry in entries where entry.key != kept.last?.key {
            guard kept.isEmpty || (kept.count < maximumKeys && heldBytes + entry.bytes <= maximumBytes) else {
                cutoffHash = entry.hash
                break
            }
            kept.append(entry)
            heldBytes += entry.bytes
        }
        entries = kept
    }

    /// FNV-1a with a final mix, because keys often differ only in their last byte.
    private static func hash(_ key: Key) -> UInt64 {
        var hash: UInt64 = 0xCBF2_9CE4_8422_2325
        for byte in key.bytes { hash = (hash ^ UInt64(byte)) &* 0x100_0000_01B3 }
        var mixer = SplitMix64(seed: hash)
        return mixer.next()
    }
}
