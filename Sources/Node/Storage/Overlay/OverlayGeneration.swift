import Glibc
import KVProtocols

/// A key in the overlay (the in-memory write buffer). The wrapper speeds up lookups and sorting, because it compares
/// keys with `memcmp` instead of byte by byte.
struct OverlayKey: Hashable, Sendable {
    let key: Key

    init(_ key: Key) { self.key = key }

    static func == (left: OverlayKey, right: OverlayKey) -> Bool {
        left.key.cachedHash == right.key.cachedHash && compare(left.key, right.key) == 0
    }

    func hash(into hasher: inout Hasher) { key.hash(into: &hasher) }
    func _rawHashValue(seed: Int) -> Int { key._rawHashValue(seed: seed) }

    /// The eight bytes at offset `start` as an integer, padded with zeros. If two keys share their first `start` bytes
    /// and their integers differ, the integers are in the same order as the keys.
    func sortKey(from start: Int) -> UInt64 {
        key.bytes.withUnsafeBytes { bytes in
            if bytes.count >= start + 8 {
                return UInt64(bigEndian: bytes.loadUnaligned(fromByteOffset: start, as: UInt64.self))
            }
            var number: UInt64 = 0
            for index in start..<max(start, bytes.count) {
                number |= UInt64(bytes[index]) &<< UInt64(56 - 8 * (index - start))
            }
            return number
        }
    }

    /// The length of the common prefix of two keys, up to `limit`.
    static func commonPrefixLength(_ left: Key, _ right: Key, limit: Int) -> Int {
        left.bytes.withUnsafeBytes { left in
            right.bytes.withUnsafeBytes { right in
                let limit = min(limit, left.count, right.count)
                guard limit > 0, let leftBase = left.baseAddress, let rightBase = right.baseAddress else { return 0 }
                if memcmp(leftBase, rightBase, limit) == 0 { return limit }
                return (0..<limit).first { left[$0] != right[$0] } ?? limit
            }
        }
    }

    /// Returns a negative number, zero or a positive number if `left` sorts before, equal to or after `right`.
    static func compare(_ left: Key, _ right: Key) -> Int {
        left.bytes.withUnsafeBytes { left in
            right.bytes.withUnsafeBytes { right in
                if let leftBase = left.baseAddress, let rightBase = right.baseAddress {
                    let order = memcmp(leftBase, rightBase, min(left.count, right.count))
                    if order != 0 { return Int(order) }
                }
                return left.count - right.count
            }
        }
    }
}

/// The overlay's state of one key.
enum OverlayEntry: Sendable {
    case record(Record)
    /// The key is to be removed from the backend, which may have a record.
    case purged

    /// Whether the entry is a tombstone or a purge. Both need less space in a backend than a value.
    var isDelete: Bool {
        if case .record(let record) = self { record.isTombstone } else { true }
    }

    /// The size of the entry's value. It excludes the key and the dictionary's overhead.
    var valueBytes: Int {
        switch self {
        case .record(let record): record.value?.count ?? 0
        case .purged: 0
        }
    }
}

/// The changes to one partition's records in one generation of the overlay.
struct OverlayPartition: Sendable {
    var entries: OverlayEntries = OverlayEntries()
    /// Whether the partition was wiped in this generation. A wipe hides the partition's data in the older generation
    /// and in the backend.
    var isWiped = false
    var isChanged = false

    /// Returns the entries in key order.
    ///
    /// It sorts integers instead of keys, because the reference counting for keys would cost more than the comparisons.
    /// The integers come from the bytes after the common prefix of all keys, since the first bytes are often the same.
    func sorted() -> some RandomAccessCollection<OverlayEntries.Item> {
        let unordered = entries.all
        var order = unordered.indices.map { (number: UInt64(0), index: $0) }
        // A group of keys may share a longer prefix than all keys do, so its keys can have the same integer. Each long
        // run of such keys is sorted again, by the bytes after the run's own common prefix.
        var runs = order.count > 1 ? [order.indices] : []
        while let run = runs.popLast() {
            let first = unordered[order[run.lowerBound].index].key.key
            var prefixLength = first.bytes.count
            for entry in order[run] {
                prefixLength = OverlayKey.commonPrefixLength(first, unordered[entry.index].key.key, limit: prefixLength)
            }
            for position in run {
                order[position].number = unordered[order[position].index].key.sortKey(from: prefixLength)
            }
            order[run].sort { $0.number < $1.number }
            var start = run.lowerBound
            while start < run.upperBound {
                var end = start + 1
                while end < run.upperBound, order[end].number == order[start].number { end += 1 }
                if end - start > 16, end - start < run.count {
                    runs.append(start..<end)
                } else if end - start > 1 {
                    order[start..<end].sort {
                        OverlayKey.compare(unordered[$0.index].key.key, unordered[$1.index].key.key) < 0
                    }
                }
                start = end
            }
        }
        // Return a lazy view. A sorted copy would fetch every key and value from memory again, to update its reference
        // count.
        return order.lazy.map { unordered[$0.index] }
    }
}

/// One generation of the overlay: all changes between two flushes, with one entry per key. While the generation accepts
/// changes, it belongs to the node's event loop. During its flush, it is immutable and shared with the flusher.
struct OverlayGeneration: Sendable {
    /// The estimated memory of an entry besides key and value: dictionary slot, record, two array headers.
    static let entryOverheadBytes = 160

    var partitions: [OverlayPartition]
    /// The keys of each partition's entries, for scans.
    var indexes: [OverlayIndex]
    /// The partitions that have changed, in the order of their first change.
    private(set) var changedPartitions: [Int] = []
    /// The partitions that received expiring values, each with its earliest expiry time.
    private(set) var earliestExpiryByPartition: [Int: UInt64] = [:]
    /// The partition states that changed, by partition index.
    private(set) var states: [Int: PartitionState] = [:]
    /// The transaction records that changed, by partition index.
    private(set) var registers: [Int: Register] = [:]
    /// The node's metadata values that changed, by name; `nil` for a removed value.
    var nodeMetadata: [String: [UInt8]?] = [:]
    /// The number of entries in all partitions.
    private(set) var entryCount = 0
    /// The estimated memory use of the entries.
    private(set) var memoryBytes = 0
    /// The size of this generation in the journal, including replaced records.
    var journalBytes = 0

    init(partitions: Int) {
        self.partitions = [OverlayPartition](repeating: OverlayPartition(), count: partitions)
        indexes = [OverlayIndex](repeating: OverlayIndex(), count: partitions)
    }

    var isEmpty: Bool { changedPartitions.isEmpty && nodeMetadata.isEmpty }

    mutating func set(_ partition: Int, _ key: Key, _ entry: OverlayEntry) {
        markChanged(partition)
        memoryBytes += entry.valueBytes
        if case .record(let record) = entry, record.expiresAt != 0, !record.isTombstone {
            earliestExpiryByPartition[partition] = min(earliestExpiryByPartition[partition] ?? .max, record.expiresAt)
        }
        if let old = partitions[partition].entries.set(OverlayKey(key), entry) {
            memoryBytes -= old.valueBytes
        } else {
            indexes[partition].add(key)
            entryCount += 1
            memoryBytes += key.bytes.count + OverlayGeneration.entryOverheadBytes
        }
    }

    mutating func setState(_ partition: Int, _ state: PartitionState) {
        markChanged(partition)
        states[partition] = state
    }

    mutating func setRegister(_ partition: Int, _ register: Register) {
        markChanged(partition)
        registers[partition] = register
    }

    /// Drops the partition's changes, and marks the partition as wiped. O(entries of the partition).
    mutating func wipe(_ partition: Int) {
        markChanged(partition)
        for item in partitions[partition].entries.all {
            memoryBytes -= item.entry.valueBytes + item.key.key.bytes.count + OverlayGeneration.entryOverheadBytes
            entryCount -= 1
        }
        partitions[partition].entries = OverlayEntries()
        indexes[partition] = OverlayIndex()
        partitions[partition].isWiped = true
        states[partition] = nil
        registers[partition] = nil
    }

    /// Adds the changes of a later generation, and updates the counts. O(changes of `newer`).
    mutating func merge(_ newer: OverlayGeneration) {
        for partition in newer.changedPartitions {
            let changes = newer.partitions[partition]
            if changes.isWiped { wipe(partition) }
            markChanged(partition)
            for item in changes.entries.all { set(partition, item.key.key, item.entry) }
            if let state = newer.states[partition] { states[partition] = state }
            if let register = newer.registers[partition] { registers[partition] = register }
        }
        nodeMetadata.merge(newer.nodeMetadata) { $1 }
        journalBytes += newer.journalBytes
    }

    /// Includes the partition's state and digest in the next flush, even if they do not change before then.
    mutating func markChanged(_ partition: Int) {
        guard !partitions[partition].isChanged else { return }
        partitions[partition].isChanged = true
        changedPartitions.append(partition)
    }
}
