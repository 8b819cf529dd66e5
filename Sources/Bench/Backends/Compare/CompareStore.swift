package import KVProtocols
import KVMeasure

/// One step of a comparison for one backend. Each step runs in a new process, so that no backend inherits another's
/// memory or background threads. The steps run in the order in which the cases are declared.
package enum CompareStep: Codable, Sendable {
    /// Opens an empty store, to find bad options before the work starts.
    case probe
    case load
    /// A measurement round, numbered from 0.
    case round(Int)
    case delete
}

/// The results of one step, by `CompareMetric`.
package typealias CompareMetrics = [CompareMetric: Double]

/// Runs the steps of a comparison on one backend's store.
package struct CompareStore {
    private let contender: BenchContender
    private let path: String
    private let plan: ComparePlan
    private let data: CompareData
    private let batches: CompareBatches
    private let open: @Sendable (BackendContext) throws(StorageError) -> any StorageBackend

    /// - Parameter path: an existing directory, which is empty before the first step.
    package init(_ factory: BackendFactory, path: String, plan: ComparePlan, data: CompareData) {
        contender = BenchContender(backend: factory, baseline: nil)
        open = factory.open
        self.path = path
        self.plan = plan
        self.data = data
        batches = CompareBatches(data)
    }

    /// - Parameter progress: receives the completed fraction, from 0 to 1, of a load or delete.
    /// - Throws: the backend's errors; `.damaged` if it returns wrong data; `.unsupported` if it cannot hold the data.
    package func run(_ step: CompareStep, progress: (Double) -> Void = { _ in }) throws(StorageError) -> CompareMetrics
    {
        switch step {
        case .probe:
            try probe()
            return [:]
        case .load:
            let empty = BenchWorkload(keys: data.keys, values: data.values)
            let bytes = try applyAndMeasureDisk(empty, batches.initialWrites, "the load", progress) { $0.puts($1) }
            return [.bytesPerKey: bytes / Double(data.keyCount)]
        case .round(let number):
            return try runRound(number)
        case .delete:
            let full = workload(afterRounds: plan.rounds)
            return [
                .afterDeletes: try applyAndMeasureDisk(full, batches.deletes, "the deletes", progress) { $0.purges($1) }
            ]
        }
    }

    private func probe() throws(StorageError) {
        let backend = try open(BackendContext(path: path, partitions: BenchKeys.partitionCount))
        let capabilities = backend.capabilities
        try backend.close()
        guard capabilities.durable else {
            throw StorageError(.unsupported, "it does not keep its data on disk, so it cannot be compared")
        }
        guard data.values.maximumLength <= capabilities.maximumValueLength else {
            throw StorageError(
                .unsupported,
                "it stores values of up to \(capabilities.maximumValueLength) bytes, but the largest has "
                    + "\(data.values.maximumLength)")
        }
    }

    /// Returns a workload whose expected content is what the load and the first `rounds` rounds left in the store.
    private func workload(afterRounds rounds: Int) -> BenchWorkload {
        var workload = BenchWorkload(keys: data.keys, values: data.values)
        workload.assumeStored(batches.initialWrites.joined())
        for round in 0..<rounds { workload.assumeStored(batches.overwrites(round: round, &workload).joined()) }
        return workload
    }

    /// Applies the batches, reopens and verifies the store, and returns its bytes on disk. The store is reopened before
    /// it is measured, because backends truncate their own logs when they restart. `name` describes the batches in the
    /// error of a failed verification.
    private func applyAndMeasureDisk(
        _ workload: BenchWorkload, _ batches: [[Int]], _ name: String, _ progress: (Double) -> Void,
        operations: (inout BenchWorkload, [Int]) -> [StorageOperation]
    ) throws(StorageError) -> Double {
        let store = try BenchStore(contender, at: path, workload: workload)
        for (number, batch) in batches.enumerated() {
            try store.target.apply(operations(&store.workload, batch))
            progress(Double(number + 1) / Double(batches.count))
        }
        try store.close()
        let restarted = try BenchStore(contender, at: path, workload: store.workload)
        try restarted.verify(after: name)
        try restarted.close()
        return Double(try BenchDirectory(existing: path).allocatedBytes())
    }

    private func runRound(_ number: Int) throws(StorageError) -> CompareMetrics {
        var workload = workload(afterRounds: number)
        let overwrites = batches.overwrites(round: number, &workload)
        let memoryBefore = HostInfo.memoryInUse()
        let openStart = BenchClock.now()
        let store = try BenchStore(contender, at: path, workload: workload)
        // Release this function's reference to the workload. Otherwise the first write would trigger a copy-on-write of
        // the workload's state, and the copy would be measured as the backend's memory.
        workload = BenchWorkload(keys: BenchKeys(sorted: []), values: data.values)
        var metrics = try measure(store, overwrites, round: number, openStart: openStart)
        if let memoryBefore, let now = HostInfo.memoryInUse() { metrics[.memory] = Double(max(0, now - memoryBefore)) }
        try store.verify(after: "round \(number + 1)")
        try store.close()
        return metrics
    }

    private func measure(
        _ store: BenchStore, _ overwrites: [[Int]], round: Int, openStart: UInt64
    ) throws(StorageError) -> CompareMetrics {
        func makeReadLoop(_ phase: Int, seconds: Double) -> ReadLoop {
            let seed = 2 * (3 * round + phase) + 2000
            return ReadLoop(
                keys: data.keys, values: data.values, maximumSeconds: seconds, maximumOperations: .max, seed: seed)
        }
        let reader = try store.target.makeReader()
        var warmUp = makeReadLoop(0, seconds: plan.readSeconds / 3)
        // The open time includes the first read, because a backend may defer part of its startup until then.
        try warmUp.runReads(reader, count: 1)
        let openNanoseconds = BenchClock.now() - openStart
        try warmUp.runReads(reader)
        var reads = makeReadLoop(1, seconds: plan.readSeconds)
        try reads.runReads(reader)

        var interleavedReads = makeReadLoop(2, seconds: 0)
        var writes = BenchResult()
        let readsPerWrite = plan.readPercent == 100 ? 0 : Double(plan.readPercent) / Double(100 - plan.readPercent)
        for batch in overwrites {
            try store.apply(store.workload.puts(batch), &writes)
            let targetReadCount = Int(Double(writes.operations) * readsPerWrite)
            try interleavedReads.runReads(reader, count: targetReadCount - interleavedReads.result.operations)
        }
        var mixed = writes
        mixed.operations += interleavedReads.result.operations
        mixed.seconds += interleavedReads.result.seconds
        return [
            .reads: reads.result.rate, .readLatency: Double(reads.result.latency.percentile(0.99)),
            .writes: writes.rate, .writeLatency: Double(writes.latency.percentile(0.99)),
            .mixed: plan.readPercent == 100 ? reads.result.rate : mixed.rate, .openTime: Double(openNanoseconds),
        ]
    }
}
