import KVProtocols

/// The batches for the crash and fault tests. The worker that applies them and the process that checks the result
/// generate the same batches.
struct Workload {
    /// The batches, in order.
    private(set) var batches: [[StorageOperation]] = []
    /// The indexes of the batches before which the store is closed and reopened.
    private(set) var reopenPoints: Set<Int> = []
    /// All keys that the batches use.
    var keys: [Key] { Array(Set(batches.joined().compactMap { $0.key })).sorted() }
    /// All metadata names that the batches use, in any scope.
    static let metadataNames = ["alpha", "beta", "gamma"]

    private var random: SplitMix64
    private var sequence: UInt64 = 0

    /// Generates the batches.
    /// - Parameter isLong: adds many random batches after the fixed batches.
    init(seed: UInt64, isLong: Bool) {
        random = SplitMix64(seed: seed)
        addFixedBatches()
        reopenPoints.insert(batches.count)
        for number in 0..<(isLong ? 24 : 3) {
            batches.append((0..<2 + random.below(10)).map { _ in randomOperation() })
            if number % 8 == 5 { reopenPoints.insert(batches.count) }
        }
        batches.append([put("last", 3)])
    }

    /// The states that a crash during `batch` may leave, indexed by the number of its operations that were applied.
    static func states(of batch: [StorageOperation], after state: ReferenceState) -> [ReferenceState] {
        var states = [state]
        for operation in batch {
            var next = states[states.count - 1]
            next.apply(operation)
            states.append(next)
        }
        return states
    }

    /// The state after all batches whose index is less than `number`.
    func state(beforeBatch number: Int) -> ReferenceState {
        var state = ReferenceState()
        for batch in batches[..<number] { state.apply(batch) }
        return state
    }

    /// The state after the first `count` operations, across all batches.
    func state(afterOperations count: Int) -> ReferenceState {
        var state = ReferenceState()
        for operation in batches.joined().prefix(count) { state.apply(operation) }
        return state
    }

    /// The batch to apply when the store is reopened after its process was killed.
    var restartBatch: [StorageOperation] {
        let keys = keys
        let version = Version(ballot: Ballot(counter: 1 << 19, node: NodeID(8)), sequence: 1)
        return [
            .put(keys[0].partition, keys[0], Record(key: keys[0], version: version, value: [9, 8, 7])),
            .put(keys[3].partition, keys[3], Record(key: keys[3], version: version, value: nil)),
            .metadata(.node, Workload.metadataNames[1], [8]),
        ]
    }

    // MARK: Generating batches

    private mutating func addFixedBatches() {
        batches.append([
            put("a", 10), put("b", 300), put("{t}1", 1), put("{t}2", 0), put("{u}1", 40),
            .metadata(.node, "alpha", Array("node".utf8)),
            .metadata(.partition(makeKey("{t}1").partition), "beta", [1]),
        ])
        // Overwrites with longer and shorter values, and values that are larger than a disk page.
        batches.append([put("a", 5_000), put("b", 2), put("big", 70_000), put("{t}1", nil), put("/etc/x", 9)])
        batches.append([purge("b"), put("{t}1", 20), .metadata(.node, "alpha", nil), purge("absent")])
        // Enough small records that a backend may switch to another code path.
        batches.append((0..<36).map { put("many-\($0)", 20 + $0) })
        let wiped = makeKey("{t}1").partition
        batches.append([
            put("{t}3", 12), put("c", 700), .wipe(wiped), put("{t}4", 30),
            .metadata(.partition(wiped), "gamma", [7, 7]),
            put("a", nil),
        ])
        // Replaces tombstones with older records, to check that the backend does not compare versions.
        batches.append([
            putWithOldVersion("a", 33), put("d", 11), put("c", nil), purge("many-3"), purge("a"),
            putWithOldVersion("a", 44),
        ])
        batches.append([
            putWithOldVersion("c", 15), put("e", 16), .metadata(.node, "beta", [UInt8](repeating: 3, count: 5_000)),
            put("big", 3),
        ])
    }

    private func makeKey(_ text: String) -> Key { Key(unchecked: Array(text.utf8)) }

    /// Returns a put of `length` pseudorandom bytes, or of a tombstone if `length` is `nil`. With `old`, the record's
    /// version is lower than that of every put without `old`.
    private mutating func put(_ text: String, _ length: Int?, old: Bool = false) -> StorageOperation {
        sequence += 1
        let key = makeKey(text)
        let version = Version(ballot: Ballot(counter: old ? 0 : sequence, node: NodeID(2)), sequence: sequence)
        let value = length.map { randomBytes($0) }
        return .put(
            key.partition, key,
            Record(key: key, version: version, value: value, expiresAt: sequence % 5 == 0 ? sequence : 0))
    }

    private mutating func putWithOldVersion(_ text: String, _ length: Int) -> StorageOperation {
        put(text, length, old: true)
    }

    private func purge(_ text: String) -> StorageOperation { .purge(makeKey(text).partition, makeKey(text)) }

    /// Pseudorandom bytes, so that values differ between records and between positions.
    private func randomBytes(_ length: Int) -> [UInt8] {
        var source = SplitMix64(seed: sequence &* 7919)
        var value: [UInt8] = []
        value.reserveCapacity(length + 8)
        while value.count < length { withUnsafeBytes(of: source.next().littleEndian) { value += $0 } }
        value.removeLast(value.count - length)
        return value
    }

    private mutating func randomOperation() -> StorageOperation {
        let keyNames = ["a", "c", "d", "big", "{t}4", "{t}5", "f", "many-7"]
        let name = keyNames[random.below(keyNames.count)]
        switch random.below(20) {
        case 0..<10: return put(name, random.below(5) == 0 ? random.below(20_000) : random.below(200))
        case 10..<13: return put(name, nil)
        case 13..<16: return purge(name)
        case 16..<19:
            let scope: MetadataScope = random.below(2) == 0 ? .node : .partition(makeKey(name).partition)
            let length = random.below(3) == 0 ? nil : random.below(100)
            return .metadata(
                scope, Workload.metadataNames[random.below(3)], length.map { [UInt8](repeating: 5, count: $0) })
        default: return .wipe(makeKey(name).partition)
        }
    }
}

extension StorageOperation {
    /// The key of the operation, if it has one.
    var key: Key? {
        switch self {
        case .put(_, let key, _), .purge(_, let key): key
        case .metadata, .wipe: nil
        }
    }
}
