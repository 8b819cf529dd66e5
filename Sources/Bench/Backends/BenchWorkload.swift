package import KVProtocols
import KVMeasure

/// The keys of a benchmark, sorted by partition and then by bytes, as a node sorts the writes that it flushes to its
/// backend. All stores that are measured with the same value size contain the same keys.
package struct BenchKeys: Sendable {
    /// The default number of partitions of a cluster.
    package static let partitionCount = 64

    /// The keys. A generated key has 16 bytes.
    package let keys: [Key]
    /// The partition of each key, by key index.
    package let partitions: [PartitionID]

    package init(count: Int) {
        var all: [(partition: PartitionID, key: Key)] = []
        for number in 0..<count {
            let digits = String(number)
            let zeros = String(repeating: "0", count: max(0, 11 - digits.count))
            let key = Key(unchecked: Array("user/\(zeros)\(digits)".utf8))
            all.append((key.partition(of: BenchKeys.partitionCount), key))
        }
        all.sort { left, right in
            left.partition != right.partition ? left.partition < right.partition : left.key < right.key
        }
        keys = all.map(\.key)
        partitions = all.map(\.partition)
    }

    /// - Parameter sorted: distinct keys, ordered by partition and then by bytes.
    init(sorted: [Key]) {
        keys = sorted
        partitions = sorted.map { $0.partition(of: BenchKeys.partitionCount) }
    }
}

/// Generates the operations for one store, and tracks the store's expected content. For verification, any record can be
/// regenerated from its key and sequence number.
struct BenchWorkload: Sendable {
    let keys: BenchKeys
    let values: BenchValues
    /// The sequence number of each key's current record, by key index; 0 if the key has no record.
    private var sequences: [UInt64]
    private var lastSequence: UInt64 = 0
    var random = BenchRandom(seed: 1)

    init(keys: BenchKeys, values: BenchValues) {
        self.keys = keys
        self.values = values
        sequences = [UInt64](repeating: 0, count: keys.keys.count)
    }

    var keyCount: Int { keys.keys.count }

    /// Returns puts of new records for the keys at the indexes in `indexes`, and updates the expected content.
    mutating func puts(_ indexes: some Sequence<Int>) -> [StorageOperation] {
        indexes.map { index in
            lastSequence += 1
            sequences[index] = lastSequence
            return .put(keys.partitions[index], keys.keys[index], record(index, lastSequence))
        }
    }

    /// Updates the expected content as `puts` would, for records that an earlier process stored.
    mutating func assumeStored(_ indexes: some Sequence<Int>) {
        for index in indexes {
            lastSequence += 1
            sequences[index] = lastSequence
        }
    }

    mutating func purges(_ indexes: some Sequence<Int>) -> [StorageOperation] {
        indexes.map { index in
            sequences[index] = 0
            return .purge(keys.partitions[index], keys.keys[index])
        }
    }

    /// Returns the indexes of up to `count` distinct random keys, in ascending order.
    mutating func randomIndexes(_ count: Int) -> [Int] {
        var chosen: Set<Int> = []
        for _ in 0..<count { chosen.insert(random.below(self.keyCount)) }
        return chosen.sorted()
    }

    func expectedRecord(_ index: Int) -> Record? { sequences[index] == 0 ? nil : record(index, sequences[index]) }

    /// The indexes of the keys that have no record.
    var missingIndexes: [Int] { sequences.indices.filter { sequences[$0] == 0 } }

    private func record(_ index: Int, _ sequence: UInt64) -> Record {
        let version = Version(ballot: Ballot(counter: 1, node: NodeID(1)), sequence: sequence)
        return Record(key: keys.keys[index], version: version, value: values.value(index, sequence: sequence))
    }
}
