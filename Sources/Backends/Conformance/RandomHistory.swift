public import KVProtocols

/// A reproducible sequence of batches, and the state that results from them. The same seed produces the same batches on
/// every machine, so that two backends can be compared and a failure reproduced.
public struct RandomHistory: Sendable {
    /// The records that a backend must contain after all batches so far.
    public private(set) var records: [Key: Record] = [:]
    /// The metadata that a backend must contain after all batches so far.
    public private(set) var metadata: [MetadataScope: [String: [UInt8]]] = [:]
    /// Every key that the history may use.
    public let keys: [Key]

    private let partitions: Int
    private var random: SplitMix64
    private var sequence: UInt64 = 0

    /// - Parameters:
    ///   - seed: selects the history.
    ///   - partitions: the number of partitions in the stores under test.
    ///   - keyCount: the number of keys. Fewer keys cause more overwrites, and more keys cause longer scans.
    public init(seed: UInt64, partitions: Int, keyCount: Int = 60) {
        self.partitions = partitions
        random = SplitMix64(seed: seed)
        keys = (0..<keyCount).map { number in
            let hostile = ConformanceSuite.hostileKeys
            return Key(unchecked: Array((number % 2 == 0 ? "key \(number)" : hostile[number % hostile.count]).utf8))
        }
    }

    /// Generates the next batch of 1 to 40 operations, and updates `records` and `metadata`. A few operations wipe a
    /// whole partition.
    public mutating func nextBatch() -> [StorageOperation] {
        let batch = (0..<1 + random.below(40)).map { _ in nextOperation() }
        for operation in batch { applyToModel(operation) }
        return batch
    }

    /// A random number in `0..<bound`, from the same generator as the batches.
    public mutating func choice(below bound: Int) -> Int { random.below(bound) }

    private mutating func nextOperation() -> StorageOperation {
        let key = keys[random.below(keys.count)]
        let partition = key.partition(of: partitions)
        switch random.below(100) {
        case 0..<60: return .put(partition, key, record(key, randomValue()))
        case 60..<75: return .put(partition, key, record(key, nil))
        case 75..<87: return .purge(partition, key)
        case 87..<98:
            let scope: MetadataScope = random.below(3) == 0 ? .node : .partition(partition)
            return .metadata(scope, "name_\(random.below(3))", random.below(4) == 0 ? nil : randomValue())
        default: return .wipe(PartitionID(UInt16(random.below(partitions))))
        }
    }

    private mutating func record(_ key: Key, _ value: [UInt8]?) -> Record {
        sequence += 1
        let version = Version(ballot: Ballot(counter: sequence / 10, node: NodeID(1)), sequence: sequence)
        return Record(key: key, version: version, value: value, expiresAt: random.below(3) == 0 ? random.next() : 0)
    }

    private mutating func randomValue() -> [UInt8] {
        let maximumLength = random.below(24) == 0 ? 40_000 : [0, 10, 100, 1_000][random.below(4)]
        var value = [UInt8](
            repeating: UInt8(truncatingIfNeeded: random.next()), count: random.below(maximumLength + 1))
        // A few bytes differ from the rest, so that a shifted or truncated value is noticed.
        for _ in 0..<min(8, value.count) { value[random.below(value.count)] &+= 1 }
        return value
    }

    private mutating func applyToModel(_ operation: StorageOperation) {
        switch operation {
        case .put(_, let key, let record): records[key] = record
        case .purge(_, let key): records[key] = nil
        case .metadata(let scope, let name, let value): metadata[scope, default: [:]][name] = value
        case .wipe(let partition):
            records = records.filter { $0.key.partition(of: partitions) != partition }
            metadata[.partition(partition)] = nil
        }
    }
}
