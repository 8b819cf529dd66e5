import KVProtocols
import KVMeasure

extension BenchStore {
    /// Runs the operations of a cell, which is one combination of value size, mix and number of writers. The mix `load`
    /// fills the store by writing the keys in order.
    func run(_ cell: BenchCell, _ plan: BenchPlan, writerCountIndex: Int) throws(StorageError) -> BenchResult {
        switch cell.mix {
        case .load:
            var next = 0
            return try write(plan) { workload in
                let end = min(next + cell.writers, workload.keyCount)
                defer { next = end }
                return workload.puts(next..<end)
            }
        case .overwrite:
            return try write(plan) { workload in workload.puts(workload.randomIndexes(cell.writers)) }
        case .delete:
            // There is a delete cell for each number of writers, so each cell deletes a separate share of the keys.
            let shareCount = plan.writerCounts.count
            var next = workload.keyCount * writerCountIndex / shareCount
            let shareEnd = workload.keyCount * (writerCountIndex + 1) / shareCount
            return try write(plan) { workload in
                let end = min(next + cell.writers, shareEnd)
                defer { next = end }
                return workload.purges(next..<end)
            }
        case .mixed: return try runMixed(cell, plan)
        case .read:
            return try readConcurrently(cell, plan) { loop, reader throws(StorageError) in try loop.runReads(reader) }
        case .scan:
            return try readConcurrently(cell, plan) { loop, reader throws(StorageError) in try loop.runScans(reader) }
        }
    }

    /// Applies the batches from `next` until the plan's limit is reached or no batch is left. Only the store's calls
    /// are timed.
    private func write(
        _ plan: BenchPlan, next: (inout BenchWorkload) -> [StorageOperation]
    ) throws(StorageError) -> BenchResult {
        var result = BenchResult()
        while result.seconds < plan.secondsPerCell, result.operations < plan.maximumOperationsPerCell {
            let batch = next(&workload)
            guard !batch.isEmpty else { break }
            try apply(batch, &result)
        }
        return result
    }

    func apply(_ batch: [StorageOperation], _ result: inout BenchResult) throws(StorageError) {
        let cpuStart = BenchClock.threadCPUTime()
        let start = BenchClock.now()
        try target.apply(batch)
        let elapsed = BenchClock.now() - start
        result.cpuSeconds += Double(BenchClock.threadCPUTime() - cpuStart) / 1e9
        result.seconds += Double(elapsed) / 1e9
        result.operations += batch.count
        // The caller of any operation waits for the whole batch.
        result.latency.record(elapsed, count: batch.count)
        for case .put(_, let key, let record) in batch {
            result.bytesSubmitted += UInt64(key.bytes.count + (record.value?.count ?? 0))
        }
    }

    private func runMixed(_ cell: BenchCell, _ plan: BenchPlan) throws(StorageError) -> BenchResult {
        var result = BenchResult()
        let reader = try target.makeReader()
        let halfOfWriters = max(1, cell.writers / 2)
        while result.seconds < plan.secondsPerCell, result.operations < plan.maximumOperationsPerCell {
            let cpuStart = BenchClock.threadCPUTime()
            for _ in 0..<halfOfWriters {
                let index = workload.random.below(workload.keyCount)
                let start = BenchClock.now()
                _ = try reader.readValueLength(workload.keys.partitions[index], workload.keys.keys[index])
                let elapsed = BenchClock.now() - start
                result.seconds += Double(elapsed) / 1e9
                result.latency.record(elapsed)
            }
            result.cpuSeconds += Double(BenchClock.threadCPUTime() - cpuStart) / 1e9
            result.operations += halfOfWriters
            try apply(workload.puts(workload.randomIndexes(halfOfWriters)), &result)
        }
        return result
    }

    /// Runs `body` on the cell's number of threads and adds up their results.
    private func readConcurrently(
        _ cell: BenchCell, _ plan: BenchPlan,
        _ body: @escaping @Sendable (inout ReadLoop, any BenchReader) throws(StorageError) -> Void
    ) throws(StorageError) -> BenchResult {
        let (target, keys, values) = (target, workload.keys, workload.values)
        let operationsPerThread =
            plan.maximumOperationsPerCell / cell.readThreadCount
            + (plan.maximumOperationsPerCell % cell.readThreadCount == 0 ? 0 : 1)
        let results = try BenchThreads.run(cell.readThreadCount) { number throws(StorageError) in
            var loop = ReadLoop(
                keys: keys, values: values, maximumSeconds: plan.secondsPerCell, maximumOperations: operationsPerThread,
                seed: number)
            try body(&loop, target.makeReader())
            return loop.result
        }
        var sum = BenchResult()
        var rate = 0.0
        for result in results {
            sum.operations += result.operations
            sum.cpuSeconds += result.cpuSeconds
            sum.latency.add(result.latency)
            rate += result.rate
        }
        sum.seconds = rate > 0 ? Double(sum.operations) / rate : 0
        return sum
    }
}

/// The work of one reader thread.
struct ReadLoop: Sendable {
    /// The number of reads that are timed together, because reading the clock costs a tenth as much as a fast read.
    private static let readsPerGroup = 256
    /// The number of reads that are timed individually after each group, to obtain the latency percentiles.
    private static let individuallyTimedReads = 16

    let keys: BenchKeys
    let values: BenchValues
    let maximumSeconds: Double
    let maximumOperations: Int
    private var random: BenchRandom
    private(set) var result = BenchResult()

    init(keys: BenchKeys, values: BenchValues, maximumSeconds: Double, maximumOperations: Int, seed: Int) {
        self.keys = keys
        self.values = values
        self.maximumSeconds = maximumSeconds
        self.maximumOperations = maximumOperations
        random = BenchRandom(seed: UInt64(seed + 1))
    }

    private var shouldContinue: Bool { result.seconds < maximumSeconds && result.operations < maximumOperations }

    mutating func runReads(_ reader: any BenchReader) throws(StorageError) {
        while shouldContinue {
            let count = min(ReadLoop.readsPerGroup, maximumOperations - result.operations)
            let cpuStart = BenchClock.threadCPUTime()
            let start = BenchClock.now()
            for _ in 0..<count { try read(reader) }
            let elapsed = BenchClock.now() - start
            result.cpuSeconds += Double(BenchClock.threadCPUTime() - cpuStart) / 1e9
            result.seconds += Double(elapsed) / 1e9
            result.operations += count
            for _ in 0..<ReadLoop.individuallyTimedReads {
                let start = BenchClock.now()
                try read(reader)
                result.latency.record(BenchClock.now() - start)
            }
        }
    }

    /// Performs `count` reads, times them together, and adds them to `result`. Ignores the time and operation limits.
    mutating func runReads(_ reader: any BenchReader, count: Int) throws(StorageError) {
        let start = BenchClock.now()
        for _ in 0..<count { try read(reader) }
        result.seconds += Double(BenchClock.now() - start) / 1e9
        result.operations += count
    }

    @inline(__always)
    private mutating func read(_ reader: any BenchReader) throws(StorageError) {
        let index = random.below(keys.keys.count)
        let found = try reader.readValueLength(keys.partitions[index], keys.keys[index])
        guard found == values.length(index) else { throw ReadLoop.lostRecordsError(keys.keys[index]) }
    }

    mutating func runScans(_ reader: any BenchReader) throws(StorageError) {
        while shouldContinue {
            let index = random.below(keys.keys.count)
            let request = ScanRequest(
                partition: keys.partitions[index], after: keys.keys[index], limit: BenchPlan.entriesPerPage)
            let cpuStart = BenchClock.threadCPUTime()
            let start = BenchClock.now()
            let found = try reader.scanEntryCount(request)
            let elapsed = BenchClock.now() - start
            result.cpuSeconds += Double(BenchClock.threadCPUTime() - cpuStart) / 1e9
            result.seconds += Double(elapsed) / 1e9
            result.operations += 1
            result.latency.record(elapsed)
            guard found == expectedEntryCount(after: index) else { throw ReadLoop.lostRecordsError(keys.keys[index]) }
        }
    }

    /// The number of entries that a page must have if it starts after the key at `index`.
    private func expectedEntryCount(after index: Int) -> Int {
        var end = index + 1
        while end < keys.keys.count, end - index <= BenchPlan.entriesPerPage,
            keys.partitions[end] == keys.partitions[index]
        {
            end += 1
        }
        return end - index - 1
    }

    private static func lostRecordsError(_ key: Key) -> StorageError {
        StorageError(.damaged, "a store lost records during the benchmark, at key \(key)")
    }
}
