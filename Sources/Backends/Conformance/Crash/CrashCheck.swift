import KVProtocols

/// Opens a store from the files that a simulated power cut left, and checks it against the backend contract.
///
/// A `CrashState` describes those files, and a `ReferenceState` describes the store's content (records and metadata). A
/// moment is a position between two events of the trace, the recorded file system changes of a worker process.
struct CrashCheck {
    let factory: BackendFactory
    let options: [String: OptionValue]
    let model: CrashModel
    let workload: Workload
    private let keys: [Key]
    /// The expected content before each batch, and after the last batch.
    private let expectedContents: [ReferenceState]

    init(_ factory: BackendFactory, _ options: [String: OptionValue], _ model: CrashModel, _ workload: Workload) {
        self.factory = factory
        self.options = options
        self.model = model
        self.workload = workload
        keys = workload.keys
        expectedContents = workload.batches.reduce(into: [ReferenceState()]) { expectedContents, batch in
            var next = expectedContents[expectedContents.count - 1]
            next.apply(batch)
            expectedContents.append(next)
        }
    }

    /// Writes the disk image of `state` to `directory`, then opens and checks the store.
    /// - Throws: a `ConformanceFailure` that describes the moment of the power cut, the resulting state and the
    ///   violation.
    func check(_ state: CrashState, in directory: String) throws {
        do {
            try DiskImage(model: model).write(state, to: directory)
            let context = BackendContext(path: directory, partitions: ConformanceSuite.partitions, options: options)
            var backend = try openStore(context, "cannot be opened")
            defer { do { try backend.close() } catch { /* The check already has its result. */  } }
            let found = try readContent(backend)
            let isAtomic = backend.capabilities.atomicBatches
            try compare(
                found, requiredContent(at: state.moment), isAtomic: isAtomic,
                hasOutOfOrderLoss: !state.lostEntryChanges.isEmpty
            )
            try checkNextBatch(&backend, context, from: found)
        } catch let failure as ConformanceFailure {
            throw ConformanceFailure("\(describe(state))\n  \(failure.message)")
        } catch {
            throw ConformanceFailure("\(describe(state))\n  unexpected error: \(error)")
        }
    }

    private func openStore(_ context: BackendContext, _ failureText: String) throws -> any StorageBackend {
        do {
            ConformanceWorker.waitForSpawningWorkers()
            return try factory.open(context)
        } catch {
            throw ConformanceFailure(Mistake.tornWrite.explaining("the store \(failureText): \(error)"))
        }
    }

    private func readContent(_ backend: any StorageBackend) throws -> ReferenceState {
        try ReferenceState(reading: backend, keys: keys, metadataNames: Workload.metadataNames)
    }

    /// The content that must survive a power cut at `moment` (`before`), and the batch that the cut interrupts, if any.
    /// Parts of that batch may survive too.
    private func requiredContent(at moment: Int) -> (before: ReferenceState, batch: [StorageOperation]?) {
        let batchInProgress = model.batchInProgress(at: moment)
        guard let recoveredCount = model.recoveredOperationCount(at: moment) else {
            return (
                expectedContents[model.acknowledgedBatchCount(at: moment)], batchInProgress.map { workload.batches[$0] }
            )
        }
        var before = workload.state(afterOperations: recoveredCount)
        if model.acknowledgedBatchCount(at: moment) > workload.batches.count { before.apply(workload.restartBatch) }
        return (before, batchInProgress == nil ? nil : workload.restartBatch)
    }

    /// For a trace in which one worker process was killed and a second worker reopened its files: checks that the
    /// second worker found all acknowledged batches, plus at most a permitted part of the batch that the kill
    /// interrupted.
    func checkRecoveredState(isAtomic: Bool) throws {
        guard let moment = model.moments.first(where: { model.recoveredOperationCount(at: $0) != nil }),
            let recoveredCount = model.recoveredOperationCount(at: moment)
        else { return }
        let found = workload.state(afterOperations: recoveredCount)
        try compare(found, requiredContent(at: moment - 1), isAtomic: isAtomic, hasOutOfOrderLoss: false)
    }

    /// Checks that `found` is the content that must have survived, plus a permitted part of the interrupted batch.
    /// - Parameter hasOutOfOrderLoss: whether entries of one directory survived although earlier entries of another
    ///   directory were lost. In that case, any subset of a non-atomic batch may be present.
    private func compare(
        _ found: ReferenceState, _ required: (before: ReferenceState, batch: [StorageOperation]?), isAtomic: Bool,
        hasOutOfOrderLoss: Bool
    ) throws {
        let before = required.before
        if found == before { return }
        guard let batch = required.batch else {
            throw ConformanceFailure(Mistake.noSync.explaining(found.difference(from: before) ?? "the content differs"))
        }
        let partialContents = Workload.states(of: batch, after: before)
        if found == partialContents[partialContents.count - 1] || !isAtomic && partialContents.contains(found) {
            return
        }
        if hasOutOfOrderLoss, !isAtomic, found.isMixture(of: partialContents) { return }
        let remainingDifference = partialContents.compactMap { found.difference(from: $0) }.last ?? ""
        let mistake: Mistake = isAtomic && found.isMixture(of: partialContents) ? .notAtomic : .noSync
        throw ConformanceFailure(
            mistake.explaining(
                "\(found.difference(from: before) ?? ""); nor does the content match the interrupted batch applied "
                    + (isAtomic ? "in full" : "up to any of its operations") + ": \(remainingDifference)"))
    }

    /// Checks that the store accepts a new batch, and that the batch and the previous content survive reopening.
    private func checkNextBatch(
        _ backend: inout any StorageBackend, _ context: BackendContext, from found: ReferenceState
    ) throws {
        var expected = found
        let batch = CrashCheck.followUpBatch(keys)
        try backend.apply(batch)
        expected.apply(batch)
        try backend.close()
        backend = try openStore(context, "cannot be opened a second time")
        let reopenedContent = try readContent(backend)
        if let difference = reopenedContent.difference(from: expected) {
            throw ConformanceFailure("after the next batch and reopening: \(difference)")
        }
    }

    private static func followUpBatch(_ keys: [Key]) -> [StorageOperation] {
        let version = Version(ballot: Ballot(counter: 1 << 20, node: NodeID(9)), sequence: 1)
        return [
            .put(keys[0].partition, keys[0], Record(key: keys[0], version: version, value: [1, 2, 3])),
            .put(keys[1].partition, keys[1], Record(key: keys[1], version: version, value: nil)),
            .purge(keys[2].partition, keys[2]), .metadata(.node, Workload.metadataNames[2], [9]),
        ]
    }

    // MARK: Failure messages

    private func describe(_ state: CrashState) -> String {
        let batch = model.batchInProgress(at: state.moment).map { "during batch \($0)" }
        let phase = batch ?? "with \(model.acknowledgedBatchCount(at: state.moment)) batches acknowledged"
        var lines = ["after a power cut \(phase), moment \(state.moment) of \(model.trace.events.count):"]
        let firstLostEntryChange =
            state.entryChangeCount < model.entryChangeEvents.count
            ? model.entryChangeEvents[state.entryChangeCount] : Int.max
        for event in max(0, state.moment - 14)..<state.moment {
            var annotation = ""
            if state.lostEvents.contains(event) || state.lostEntryChanges.contains(event) { annotation = "  << lost" }
            if let tear = state.tornWrites[event] { annotation = "  << only its \(tear)" }
            if event >= firstLostEntryChange, !model.trace.events[event].directories.isEmpty {
                annotation = "  << lost"
            }
            lines.append("    \(event) \(model.trace.describe(event))\(annotation)")
        }
        let earlierLostEvents = state.lostEvents.union(state.lostEntryChanges).filter { $0 < state.moment - 14 }
            .sorted()
            .prefix(5)
        if !earlierLostEvents.isEmpty {
            lines.append("    also lost: \(earlierLostEvents.map(model.trace.describe).joined(separator: "; "))")
        }
        for (event, tear) in state.tornWrites.sorted(by: { $0.key < $1.key }) where event < state.moment - 14 {
            lines.append("    only the \(tear) survived of: \(model.trace.describe(event))")
        }
        return lines.joined(separator: "\n")
    }
}
