import KVProtocols
import KVReplication

@testable import KVSimulator

/// Draws client operations. Every put has a unique value, which the checkers rely on.
struct Workload {
    let scenario: Scenario
    let time: Timeline
    /// The last version that clients saw of each key.
    var versions: [Key: Version] = [:]
    /// The value that clients saw with that version.
    var values: [Key: [UInt8]] = [:]

    /// The checkers must accept that these keys vanish, so no other key ever gets a TTL.
    var expiringKeys: ArraySlice<Key> { scenario.keys.prefix(2) }

    func operation(id: UInt64) -> Operation {
        let (key, value) = (time.random.pick(scenario.keys), Array("\(id * 1_000)".utf8))
        if scenario.profile == .watches, time.random.chance(0.4) { return expiryOperation(value: value) }
        if scenario.profile == .listings, time.random.chance(0.8) {
            return time.random.chance(0.3) ? .put(key, value: value, expiresAt: 0, .none) : .delete(key, .none)
        }
        let unchanged = versions[key].map { Condition.version([$0]) } ?? .absent
        switch time.random.pick(weights: [7, 4, 2, 2, 3, 1, 3]) {
        case 0: return .get(key)
        case 1: return .put(key, value: value, expiresAt: 0, .none)
        case 2: return .put(key, value: value, expiresAt: 0, time.random.pick([unchanged, .absent, .present]))
        case 3: return .delete(key, versions[key] != nil && time.random.chance(0.3) ? unchanged : .none)
        case 4: return .increment(key, by: Int64(1 + time.random.below(9)))
        case 5:
            let expiry = time.wallMilliseconds + time.duration(100, 700) / 1_000
            return .put(time.random.pick(Array(expiringKeys)), value: value, expiresAt: expiry, .none)
        default: return transaction(id: id, in: key.partition(of: scenario.partitions))
        }
    }

    /// A renewal usually keeps the value, but one that changes it is an ordinary put for watchers.
    private func expiryOperation(value: [UInt8]) -> Operation {
        let key = time.random.pick(Array(expiringKeys))
        let expiry = time.wallMilliseconds + time.duration(400, 2_000) / 1_000
        switch (time.random.below(6), versions[key], values[key]) {
        case (0..<2, let version?, let old?): return .put(key, value: old, expiresAt: expiry, .renewal(version))
        case (2, let version?, _): return .put(key, value: value, expiresAt: expiry, .renewal(version))
        case (3, _, _): return .put(key, value: value, expiresAt: Operation.keptExpiry, .none)
        case (4, _, _): return .get(key)
        default: return .put(key, value: value, expiresAt: expiry, .none)
        }
    }

    private func transaction(id: UInt64, in partition: PartitionID) -> Operation {
        let candidates = scenario.keys.filter { $0.partition(of: scenario.partitions) == partition }
        let keys = time.random.shuffled(candidates).prefix(2).sorted()
        let gets = keys.map { Operation.get($0) }
        guard time.random.chance(0.7) else { return .transaction(Transaction(tests: [], then: gets, otherwise: [])) }
        let tests = keys.filter { _ in time.random.chance(0.3) }.map { key in
            Transaction.Test(key, versions[key].map { .version($0) } ?? .absent)
        }
        let writes = keys.enumerated().map { index, key -> Operation in
            let value = Array("\(Int(id) * 1_000 + 500 * index)".utf8)
            return time.random.chance(0.2) ? .delete(key, .none) : .put(key, value: value, expiresAt: 0, .none)
        }
        return .transaction(Transaction(tests: tests, then: writes, otherwise: gets))
    }
}
