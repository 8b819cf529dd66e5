/// A kind of operation that the load generator sends.
package enum LoadOperation: String, CaseIterable, Sendable {
    case read
    /// Overwrites an existing record.
    case update
    /// Creates a new record.
    case insert
    /// Lists up to a hundred neighbouring records with their values.
    case scan
    /// A read, and then a write that succeeds only if no other client wrote in between.
    case readModifyWrite = "modify"
    /// Atomically writes a record and a second, related key.
    case transact
    /// Atomically increments two counters.
    case increment = "count"

    var index: Int { LoadOperation.allCases.firstIndex(of: self) ?? 0 }
}

/// A workload: the proportions of the operations, and their distribution over the records.
package struct LoadMix: Sendable, Hashable {
    package var name: String
    /// The percentage of each operation. The values add up to 100.
    package var percentages: [LoadOperation: Int]
    package var distribution: LoadDistribution
    /// The rarer operations that replace some of those in `percentages`. Their shares can be far below one percent.
    var variants: [LoadOperation: Variant] = [:]

    struct Variant: Hashable {
        let operation: LoadOperation
        /// On average, one in this many operations is replaced.
        let oneIn: Int
    }

    /// The YCSB workloads (Cooper et al., "Benchmarking Cloud Serving Systems with YCSB", 2010), and workloads with a
    /// single kind of operation.
    package static let presets: [LoadMix] = [
        LoadMix(name: "get", percentages: [.read: 100], distribution: .uniform),
        LoadMix(name: "put", percentages: [.update: 100], distribution: .uniform),
        LoadMix(name: "cas", percentages: [.readModifyWrite: 100], distribution: .uniform),
        LoadMix(name: "txn", percentages: [.transact: 100], distribution: .uniform),
        LoadMix(name: "count", percentages: [.increment: 100], distribution: .uniform),
        LoadMix(name: "a", percentages: [.read: 50, .update: 50], distribution: .zipfian),
        LoadMix(name: "b", percentages: [.read: 95, .update: 5], distribution: .zipfian),
        LoadMix(name: "c", percentages: [.read: 100], distribution: .zipfian),
        LoadMix(name: "d", percentages: [.read: 95, .insert: 5], distribution: .latest),
        LoadMix(name: "e", percentages: [.scan: 95, .insert: 5], distribution: .zipfian),
        LoadMix(name: "f", percentages: [.read: 50, .readModifyWrite: 50], distribution: .zipfian),
    ]

    /// Returns one of `presets`, or the result of `reads(percent:)` for a name from `reads-0` to `reads-100`.
    package static func preset(_ name: String) -> LoadMix? {
        (presets + (0...100).map(reads(percent:))).first { $0.name == name }
    }

    /// The workload of `kv backend compare`. Scans are rare, because each one visits every partition, so that even one
    /// percent of them would take much of a cluster's time.
    package static func reads(percent: Int) -> LoadMix {
        LoadMix(
            name: "reads-\(percent)", percentages: [.read: percent, .update: 100 - percent], distribution: .uniform,
            variants: [.read: Variant(operation: .scan, oneIn: 500), .update: Variant(operation: .insert, oneIn: 10)])
    }

    /// The kinds of operation that the mix can yield.
    var operations: Set<LoadOperation> {
        Set(percentages.filter { $0.value > 0 }.keys.flatMap { [$0, variants[$0]?.operation ?? $0] })
    }

    func nextOperation(randomBelow: (Int) -> Int) -> LoadOperation {
        let drawn = operation(randomBelow(100))
        guard let variant = variants[drawn], randomBelow(variant.oneIn) == 0 else { return drawn }
        return variant.operation
    }

    /// Returns the operation for a number from 0 to 99. A uniformly random number yields the operations in the mix's
    /// proportions.
    func operation(_ number: Int) -> LoadOperation {
        var remaining = number
        for operation in LoadOperation.allCases {
            remaining -= percentages[operation] ?? 0
            if remaining < 0 { return operation }
        }
        return .read
    }
}
