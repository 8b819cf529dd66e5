import KVClient

/// The writes that `kv backend verify` sends to its node, in rounds, and the expected content after each round.
struct NodeWorkload: Sendable {
    private static let keysPerRound = 100
    private static let largeKey = "large"
    /// The size of the large value. It is a node's default maximum value size, which every backend has to support.
    private static let largeBytes = 1 << 20

    let store: StoreClient
    let seed: UInt64

    /// Applies one round. Rounds are numbered from 0.
    func write(round: Int) async throws {
        let operations = changes(in: round).map { key, value in
            value.map { BatchOperation.put(key, $0) } ?? BatchOperation.delete(key)
        }
        _ = try await store.batch(operations)
    }

    /// Checks the store against the content that is expected after the given round: reads every key that was ever
    /// written, and then lists all keys.
    func check(afterRound lastRound: Int) async throws {
        let latest = Dictionary((0...lastRound).flatMap(changes(in:)).map { ($0.key, $0.value) }) { _, later in later }
        let expected = latest.sorted { $0.key < $1.key }
        for ((key, value), result) in zip(expected, try await store.batch(expected.map { .get($0.key) })) {
            try NodeWorkload.compare(result.entry?.value, with: value, "a read of \(key)")
        }
        var notYetListed = latest.compactMapValues { $0 }
        for try await entry in store.entries() {
            let value = notYetListed.removeValue(forKey: entry.key)
            try NodeWorkload.compare(entry.value, with: value, "the listing of \(entry.key)")
        }
        guard let missing = notYetListed.keys.min() else { return }
        throw CommandFailure(.error, "the listing lacks \(counted(notYetListed.count, "key")), such as \(missing)")
    }

    /// The changes of a round, which adds keys, and overwrites, deletes or recreates some earlier keys. A `nil` value
    /// is a delete.
    private func changes(in round: Int) -> [(key: String, value: [UInt8]?)] {
        let earlierKeyCount = round * NodeWorkload.keysPerRound
        var changes: [(key: String, value: [UInt8]?)] = []
        for index in 0..<earlierKeyCount + NodeWorkload.keysPerRound {
            let key = "keys/\(index % 7)/\(index)"
            if index >= earlierKeyCount || (index + round) % 4 == 0 {
                changes.append((key, randomBytes(index * (round + 1) * 37 % 1500, salt: index << 8 | round)))
            } else if (index + round) % 5 == 0 {
                changes.append((key, nil))
            }
        }
        if round == 0 { changes.append((NodeWorkload.largeKey, randomBytes(NodeWorkload.largeBytes, salt: 255))) }
        return changes
    }

    /// Generates pseudorandom bytes, so that a backend that compresses still has to store a large value.
    private func randomBytes(_ count: Int, salt: Int) -> [UInt8] {
        var state = seed &+ UInt64(salt)
        var bytes: [UInt8] = []
        while bytes.count < count {
            state = state &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
            withUnsafeBytes(of: state ^ state >> 32) { bytes.append(contentsOf: $0) }
        }
        bytes.removeLast(bytes.count - count)
        return bytes
    }

    private static func compare(_ found: [UInt8]?, with expected: [UInt8]?, _ source: String) throws {
        guard found != expected else { return }
        let describe = { (value: [UInt8]?) in value.map { "a value of \(counted($0.count, "byte"))" } ?? "no value" }
        let difference =
            found?.count == expected?.count
            ? "a value with the right length but other bytes" : "\(describe(found)) instead of \(describe(expected))"
        throw CommandFailure(.error, "\(source) returned \(difference)")
    }
}
