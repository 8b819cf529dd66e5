package import KVProtocols
import KVMeasure

/// Runs a benchmark of contenders (backends and their baselines). Every round runs every cell, which is one combination
/// of value size, mix and number of writers. Every cell runs every contender, in an order that changes each round.
///
/// Noise on the machine therefore affects all contenders alike, and a ratio compares results that were measured within
/// seconds of each other.
package struct BenchRunner: Sendable {
    /// The progress of the comparison.
    package struct Progress: Sendable {
        package var done: Int
        package var total: Int
        /// A description of the current measurement.
        package var label: String
    }

    private let plan: BenchPlan
    private let contenders: [BenchContender]
    private let directory: String

    /// - Parameter directory: an existing directory. Each store gets its own subdirectory, which is removed afterwards.
    /// - Throws: `.invalid` for a plan outside its limits, or two contenders with the same name.
    package init(_ plan: BenchPlan, _ contenders: [BenchContender], directory: String) throws(StorageError) {
        try plan.validate()
        guard !contenders.isEmpty, Set(contenders.map(\.name)).count == contenders.count else {
            throw StorageError(.invalid, "specify at least one backend, without duplicates")
        }
        self.plan = plan
        self.contenders = contenders
        self.directory = directory
    }

    /// Returns the cells of one value size, in the order in which they run. `part` is the index of the cell's number of
    /// writers in the sorted `plan.writerCounts`.
    private func cells(valueBytes: Int) -> [(cell: BenchCell, part: Int)] {
        BenchMix.allCases.filter(plan.mixes.contains).flatMap { mix in
            // Each cell of the `load` mix starts with an empty store and fills it. Every other cell reuses the store of
            // the cell before it.
            plan.writerCounts.sorted().enumerated().map {
                (BenchCell(valueBytes: valueBytes, mix: mix, writers: $1), $0)
            }
        }
    }

    /// - Parameter progress: called before each measurement.
    /// - Throws: the first error of any store, including a failed verification of its content. The stores' directories
    ///   are removed in any case.
    package func run(progress: (Progress) -> Void = { _ in }) throws(StorageError) -> BenchReport {
        var report = BenchReport(plan: plan, contenders: contenders, machine: HostInfo.description(of: directory))
        var done = 0
        let total = plan.valueSizes.map { cells(valueBytes: $0).count }.reduce(0, +) * contenders.count * plan.rounds
        for size in plan.valueSizes {
            let keys = BenchKeys(count: plan.keyCount(valueBytes: size))
            for round in 0..<plan.rounds {
                try withStores(keys, size: size, round: round) { stores throws(StorageError) in
                    for (cell, writerCountIndex) in cells(valueBytes: size) {
                        for store in stores {
                            progress(
                                Progress(
                                    done: done, total: total,
                                    label: "\(size) B \(cell.mix.rawValue) \(cell.writers) \(store.contender.name)"))
                            report.add(
                                try store.measure(cell, plan, writerCountIndex: writerCountIndex), cell,
                                store.contender.name)
                            done += 1
                        }
                    }
                }
            }
        }
        progress(Progress(done: total, total: total, label: "done"))
        return report
    }

    private func withStores(
        _ keys: BenchKeys, size: Int, round: Int, _ body: ([BenchStore]) throws(StorageError) -> Void
    ) throws(StorageError) {
        var stores: [BenchStore] = []
        var failure: StorageError?
        let first = round % contenders.count
        do throws(StorageError) {
            for contender in contenders[first...] + contenders[..<first] {
                stores.append(try BenchStore(contender, in: directory, keys: keys, maximumValueBytes: size))
            }
            try body(stores)
        } catch {
            failure = error
        }
        // Discard every store even after an error, and throw the first error.
        for store in stores {
            do throws(StorageError) { try store.discard() } catch { failure = failure ?? error }
        }
        if let failure { throw failure }
    }
}
