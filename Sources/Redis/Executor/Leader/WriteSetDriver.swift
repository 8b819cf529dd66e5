import KVOperations
import KVProtocols
import KVRedisCommands

/// Finishes or aborts a `WriteSet`: writes that are too large for one transaction. A `LargeCommit` stores the write
/// set, on this leader or an earlier one. The write set is then applied in steps, one transaction each. Until a step is
/// applied, its writes are stored in records called parts. While a write set is in progress, a `WriteSetMarker`
/// replaces the database's root record; the driver runs until the ordinary root is back.
///
/// The executor calls `prepare` on the worker thread, submits the returned transaction, and passes the outcome to
/// `finish`. Times are in milliseconds.
final class WriteSetDriver {
    private enum State {
        case idle
        case committing(LargeCommit)
        /// The root has to be read.
        case needsRootRead
        /// A stored part of the write set appears corrupt. A transaction must show whether the committed part is
        /// corrupt, or only this replica's copy of it. The value is the version of the root record.
        case verifyingCorruption(root: Version)
        /// The next transaction applies a step, or aborts a write set that is not committed. The values are the stored
        /// marker and its version.
        case applying(WriteSetMarker, Version)
        /// A full disk has rejected the transaction that was prepared in the state `applying`. The next `prepare` sets
        /// `pendingWrites` and moves to `stalled`.
        case rejectedByFullDisk(WriteSetMarker)
        /// The driver is waiting for disk space. Until the next attempt, commands run and read the unapplied writes
        /// from `pendingWrites`.
        case stalled
    }

    /// How long a write set may go without a successful transaction before its clients stop waiting.
    static let progressTimeout: UInt64 = 30_000
    private static let retryDelay: UInt64 = 20
    private static let stalledRetryDelay: UInt64 = 1_000

    /// The writes that wait for disk space. Set from the first rejection by a full disk until the write set has ended.
    private(set) var pendingWrites: PendingWrites?
    /// The version of a marker whose write set cannot be finished. Commands report it as a corrupt root.
    private(set) var corruptRootVersion: Version?
    private(set) var lastProgressAt: UInt64 = 0
    private let layout: KeyLayout
    private var state: State = .idle
    private var writeSet: WriteSet?
    /// The step of the write set that the most recently prepared transaction applies.
    private var attemptedStep: Int?
    private var outcome: Outcome?
    private var pausedUntil: UInt64 = 0

    init(layout: KeyLayout) { self.layout = layout }

    /// Whether commands and the reclaimer have to wait.
    var blocksCommands: Bool {
        switch state {
        case .idle, .stalled: false
        case .committing, .needsRootRead, .verifyingCorruption, .applying, .rejectedByFullDisk: true
        }
    }

    func isDue(now: UInt64) -> Bool { if case .idle = state { false } else { now >= pausedUntil } }

    func begin(_ commit: LargeCommit, now: UInt64) {
        (state, pausedUntil, lastProgressAt) = (.committing(commit), 0, now)
    }

    /// Makes the driver read the root again. Call this if a read of the root has found an unexpected marker, or has not
    /// found the expected marker.
    func scheduleRootRead(now: UInt64) { (state, pausedUntil, lastProgressAt) = (.needsRootRead, 0, now) }

    /// Returns the outcome of the `LargeCommit` once, or `nil` if it is not available. A success is held back while
    /// `blocksCommands` is true, so that the writes are applied, and visible to HTTP clients, before the Redis clients
    /// get their replies.
    func takeOutcome() -> Outcome? {
        if case .transacted(true, _) = outcome, blocksCommands { nil } else { outcome.take() }
    }

    func prepare(reading source: any RecordSource, wallTime: UInt64) throws -> Transaction? {
        switch state {
        case .idle: return nil
        case .committing(let commit): return commit.nextTransaction(wallMilliseconds: wallTime)
        case .needsRootRead, .verifyingCorruption, .stalled: return try prepareFromRoot(source, wallTime: wallTime)
        case .applying(let marker, let version): return stepTransaction(marker, version, wallTime: wallTime)
        case .rejectedByFullDisk(let marker):
            if pendingWrites?.coversRemainingSteps(marker) != true { pendingWrites = PendingWrites(marker, writeSet) }
            state = .stalled
            return nil
        }
    }

    /// Counts a backend flush as progress. A slow backend can take longer than `progressTimeout` to free capacity for
    /// the next transaction.
    func recordBackendFlush(now: UInt64) { lastProgressAt = now }

    /// Advances the state with the outcome of the transaction that `prepare` returned.
    /// - Parameter result: `nil` if there was no transaction.
    func finish(_ result: Outcome?, now: UInt64, wallTime: UInt64) {
        var isSuccess: Bool = false
        if case .transacted(true, _) = result { (isSuccess, lastProgressAt) = (true, now) }
        pausedUntil = isSuccess ? now : now + Self.retryDelay
        switch (state, result) {
        case (.stalled, _):
            pausedUntil = now + Self.stalledRetryDelay
        case (.committing(let commit), let result?):
            recordResult(
                commit,
                commit.finish(result, wallMilliseconds: wallTime, mayRetry: now < lastProgressAt + Self.progressTimeout)
            )
        case (.verifyingCorruption(let root), _) where isSuccess:
            corruptRootVersion = root
            reset()
        case (.applying(var marker, _), let result?) where isSuccess:
            if let attemptedStep { marker.markApplied(attemptedStep) }
            if marker.steps.isEmpty { return reset() }
            state = result.firstVersion.map { .applying(marker, $0) } ?? .needsRootRead
        case (.applying(let marker, _), .rejected(.full)):
            (state, pausedUntil) = (.rejectedByFullDisk(marker), now)
        case (.applying, .transacted), (.applying, .unknown):
            state = .needsRootRead
        default:
            break
        }
    }

    private func recordResult(_ commit: LargeCommit, _ result: LargeCommit.Result?) {
        switch result {
        case nil:
            break
        case .committed(let storedMarker):
            (outcome, writeSet) = (.transacted(true, []), storedMarker == nil ? nil : commit.writeSet)
            state = storedMarker.map { .applying($0.marker, $0.version) } ?? .idle
        case .failed(let failure):
            (outcome, state) = (failure, .needsRootRead)
        }
    }

    private func reset() { (state, writeSet, pendingWrites) = (.idle, nil, nil) }

    /// Reads the root, and prepares the next transaction for the marker that is stored there. The root that is read may
    /// be stale. This is safe because every transaction compares the root's version. If this method finds no marker and
    /// calls `reset`, the commands that run next compare that version too.
    private func prepareFromRoot(_ source: any RecordSource, wallTime: UInt64) throws -> Transaction? {
        guard let root = try source.read([layout.rootKey]).first ?? nil, root.version != corruptRootVersion,
            let marker = root.value.flatMap(WriteSetMarker.init(encoded:))
        else {
            reset()
            return nil
        }
        if !marker.steps.isEmpty, writeSet?.coversRemainingSteps(marker) != true {
            (state, writeSet, pendingWrites) = (.verifyingCorruption(root: root.version), nil, nil)
            do {
                writeSet = try WriteSet(marker, in: layout, from: source)
            } catch let part as WriteSet.CorruptPart {
                let tests: [Transaction.Test] = [
                    .init(layout.rootKey, version: root.version), .init(part.key, version: part.version),
                ]
                return Transaction(tests: tests, writes: [])
            }
        }
        state = .applying(marker, root.version)
        return stepTransaction(marker, root.version, wallTime: wallTime)
    }

    private func stepTransaction(_ marker: WriteSetMarker, _ version: Version, wallTime: UInt64) -> Transaction {
        let tests: [Transaction.Test] = [Transaction.Test(layout.rootKey, version: version)]
        attemptedStep = nextStep(of: marker, wallTime: wallTime)
        guard let step = attemptedStep, let writeSet else {
            let reclaimTask: WriteSet.Write = WriteSet.reclaimTask(id: marker.id, in: layout)
            return Transaction(tests: tests, writes: [marker.rootWrite(in: layout), reclaimTask])
        }
        var advancedMarker: WriteSetMarker = marker
        advancedMarker.markApplied(step)
        let partDeletions: [WriteSet.Write] = writeSet.partKeys(of: step).map { ($0, nil) }
        let applied: [WriteSet.Write] = Array(writes(of: step, marker, wallTime: wallTime))
        return Transaction(tests: tests, writes: [advancedMarker.rootWrite(in: layout)] + applied + partDeletions)
    }

    /// Chooses the step to apply. While stalled, it prefers a step whose values have all been deleted since the write
    /// set was committed: a full disk accepts that step, and applying it frees the space of its parts.
    private func nextStep(of marker: WriteSetMarker, wallTime: UInt64) -> Int? {
        guard pendingWrites != nil else { return marker.steps.first }
        let needsNoSpace: (WriteSet.Write) -> Bool = { write in
            write.value.map { ReclaimNote.matches(write.key, $0.bytes) } ?? true
        }
        return marker.remainingSteps.first { writes(of: $0, marker, wallTime: wallTime).allSatisfy(needsNoSpace) }
            ?? marker.steps.first
    }

    private func writes(of step: Int, _ marker: WriteSetMarker, wallTime: UInt64) -> some Sequence<WriteSet.Write> {
        let hasStalled: Bool = pendingWrites != nil
        return (writeSet?.writes(of: step) ?? []).enumerated().lazy.compactMap { index, write -> WriteSet.Write? in
            guard marker.isPending(write: index, of: step) else { return nil }
            // Turn an expired value into a delete. No command would delete the value, so a full disk would keep
            // rejecting this step.
            return hasStalled && write.value?.isLive(at: wallTime) == false ? (write.key, nil) : write
        }
    }
}
