import KVProtocols

/// Cuts the power during the largest batch that a node sends. A store with a limit per transaction may commit such a
/// batch in parts, although its small batches are atomic.
enum LargestBatch {
    private static let recordCount: Int = BackendRequestLimits.batchOperations * BackendRequestLimits.urgentBatchFactor
    /// The number of records that are read after each power cut, including the first and the last.
    private static let sampleCount: Int = 200

    /// Applies the batch. Runs in the worker process.
    static func apply(_ job: WorkerJob, _ factory: BackendFactory) throws {
        let bytes: Int = BackendRequestLimits.batchBytes * (job.isLong ? BackendRequestLimits.urgentBatchFactor : 1)
        let value = [UInt8](repeating: 1, count: bytes / recordCount)
        let version = Version(ballot: Ballot(counter: 1, node: NodeID(1)), sequence: 1)
        let partition: PartitionID = key(0).partition
        let batch: [StorageOperation] = (0..<recordCount).map(key).map {
            .put(partition, $0, Record(key: $0, version: version, value: value))
        }
        let backend: any StorageBackend = try job.open(factory)
        ProgressMark.applying(0).write()
        try backend.apply(batch)
        ProgressMark.acknowledged(0).write()
        try backend.close()
        ProgressMark.finished.write()
    }

    static func check(_ store: ConformanceStore) throws {
        guard store.backend.capabilities.atomicBatches else {
            throw ConformanceSkip("the backend does not declare atomic batches")
        }
        let model = CrashModel(try store.suite.recordTrace(of: .largestBatch))
        // These images are too large for the /dev/shm of a container.
        let scratch = try ScratchDirectory(in: store.suite.temporaryFolder)
        for state in states(of: model) {
            let directory: String = try scratch.makeEmptySubdirectory("image")
            try DiskImage(model: model).write(state, to: directory)
            let found: Int = try countSampledRecords(in: directory, store.suite)
            store.figures.crashStates += 1
            let isAcknowledged: Bool = model.acknowledgedBatchCount(at: state.moment) > 0
            if found == sampleCount || found == 0 && !isAcknowledged { continue }
            throw ConformanceFailure(
                (isAcknowledged ? Mistake.noSync : .notAtomic).explaining(
                    "a power cut \(isAcknowledged ? "after" : "during") a batch of \(recordCount) records left \(found) of "
                        + "the \(sampleCount) that were sampled"))
        }
    }

    /// The power cuts to simulate. Each image is large, so there are few: after syncs, where a part would be committed,
    /// after other changes, in case only the last part is synced, and after the acknowledgement.
    private static func states(of model: CrashModel) -> [CrashState] {
        let during: [Int] = model.moments.filter { model.batchInProgress(at: $0) != nil }
        let synced: [Int] = during.filter { if case .sync = model.trace.events[$0 - 1] { true } else { false } }
        let moments: Set<Int> = Set(spread(4, over: synced) + spread(5, over: during).dropFirst().dropLast())
        var states: [CrashState] = moments.sorted().map {
            CrashState(moment: $0, entryChangeCount: model.possibleEntryChangeCounts(at: $0).upperBound)
        }
        if let end = during.last.map({ $0 + 1 }) {
            let unsynced: [Int] = (0..<end).filter { !model.isDurable($0, at: end) }
            let durableCount: Int = model.possibleEntryChangeCounts(at: end).lowerBound
            states.append(CrashState(moment: end, entryChangeCount: durableCount, lostEvents: Set(unsynced)))
        }
        return states
    }

    private static func countSampledRecords(in directory: String, _ suite: ConformanceSuite) throws -> Int {
        ConformanceWorker.waitForSpawningWorkers()
        let backend: any StorageBackend = try suite.factory.open(
            BackendContext(path: directory, partitions: ConformanceSuite.partitions, options: suite.options))
        let keys: [Key] = spread(sampleCount, over: Array(0..<recordCount)).map(key)
        let count = Result { try keys.count { try backend.read($0.partition, $0) != nil } }
        try backend.close()
        return try count.get()
    }

    /// Up to `count` evenly spaced elements, from the first to the last.
    private static func spread(_ count: Int, over numbers: [Int]) -> [Int] {
        numbers.count <= count ? numbers : (0..<count).map { numbers[$0 * (numbers.count - 1) / (count - 1)] }
    }

    private static func key(_ number: Int) -> Key { Key(unchecked: Array("{t}\(100_000 + number)".utf8)) }
}
