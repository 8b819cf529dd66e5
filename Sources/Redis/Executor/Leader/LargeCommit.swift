import DequeModule
import KVOperations
import KVProtocols
import KVRedisCommands

/// Uses several transactions for a group commit that is too large for one. It replaces the database's root record with
/// a `WriteSetMarker`, checks that the records that were read still have the same versions, and stages the writes: it
/// stores them as a `WriteSet`, without applying them. A last transaction then commits the write set together with the
/// deduplication records. A group commit that only reads needs only the version comparisons.
final class LargeCommit {
    enum Result {
        /// The commit succeeded. The value is the marker and its version, or `nil` if there is nothing to apply.
        case committed((marker: WriteSetMarker, version: Version)?)
        case failed(Outcome)
    }

    private enum Phase {
        case marking, comparing, staging, committing
    }

    /// The maximum size of a part, one of the records in which a write set is staged. A restore writes the parts over
    /// HTTP, where the value limit may be lower than for Redis.
    private static let maximumPartBytes: Int = 256 << 10

    private(set) var writeSet: WriteSet
    private let layout: KeyLayout
    private let limits: LargeCommitLimits
    private let partBytes: Int
    private let oldRoot: Bytes?
    private let newRoot: Bytes?
    private let isWrite: Bool
    /// The first part of each deduplication record, which holds the batch number.
    private var deduplicationWrites: [WriteSet.Write] = []
    private var phase: Phase
    private var rootVersion: Version?
    private var remainingComparisons: ArraySlice<RecordSet.Comparison>
    private var unstagedRecords: Deque<WriteSet.Write> = []
    private var unstagedSteps: Range<Int>
    /// The number of comparisons or staged records in the last transaction, and the wall-clock time of the last
    /// comparisons.
    private var lastAttempt: (count: Int, wallTime: UInt64) = (0, 0)

    init(_ keyspace: Keyspace, limits: LargeCommitLimits) throws {
        let (records, root): (RecordSet, Key) = (keyspace.records, keyspace.layout.rootKey)
        layout = keyspace.layout
        self.limits = limits
        partBytes = min(max(records.limits.valueBytes, 4 << 10), Self.maximumPartBytes)
        records.beginNextRequest()
        newRoot = try records.get(root)?.bytes
        oldRoot = keyspace.initialRoot
        rootVersion = try records.version(of: root)
        remainingComparisons = records.comparisons.filter { $0.key != root }[...]
        isWrite = records.writtenRecords > 0
        phase = isWrite ? .marking : .comparing
        var writes: [WriteSet.Write] = []
        let deduplicationPrefix: Bytes = layout.deduplicationPrefix
        for write in records.writes where write.key != root {
            if !write.key.hasPrefix(deduplicationPrefix) {
                writes.append(write)
            } else if write.key.bytes.suffix(2).elementsEqual("/0".utf8) {
                deduplicationWrites.append(write)
            } else {
                // A deduplication record has its own numbered parts. Those after the first can be written before the
                // commit, because the listener no longer waits for the responses that they overwrite.
                unstagedRecords.append(write)
            }
        }
        writeSet = WriteSet(
            id: keyspace.newID(), writes, in: layout, stepRecords: limits.stepRecords, stepBytes: limits.stepBytes)
        unstagedSteps = writeSet.stepNumbers
    }

    private var committedMarker: WriteSetMarker {
        WriteSetMarker(id: writeSet.id, steps: writeSet.stepNumbers, root: newRoot)
    }

    /// Returns the next transaction. The commit advances only when `finish` receives a successful outcome.
    func nextTransaction(wallMilliseconds: UInt64) -> Transaction {
        switch phase {
        case .marking:
            return transaction([
                (layout.rootKey, RecordSet.Value(WriteSetMarker(id: writeSet.id, root: oldRoot).encoded))
            ])
        case .comparing:
            let comparisons: ArraySlice<RecordSet.Comparison> = remainingComparisons.prefix(limits.stepRecords)
            lastAttempt = (comparisons.count, wallMilliseconds)
            // Require a record that has since expired to be absent. The commands ran while it was live, and no other
            // client's command has run since then.
            return transaction(
                [],
                tests: comparisons.map { .init($0.key, version: $0.isLive(at: wallMilliseconds) ? $0.version : nil) })
        case .staging:
            return transaction(recordsToStage())
        case .committing:
            return transaction([committedMarker.rootWrite(in: layout)] + deduplicationWrites)
        }
    }

    /// Processes a transaction's outcome. Returns the result of the commit, or `nil` if another transaction follows.
    /// - Parameter mayRetry: whether a transaction that has not succeeded may be repeated.
    func finish(_ outcome: Outcome, wallMilliseconds: UInt64, mayRetry: Bool) -> Result? {
        switch outcome {
        case .transacted(true, _):
            return advance(rootVersion: outcome.firstVersion)
        case .transacted where phase == .comparing:
            let hasExpired: Bool = remainingComparisons.prefix(lastAttempt.count).contains {
                $0.isLive(at: lastAttempt.wallTime) && !$0.isLive(at: wallMilliseconds)
            }
            return hasExpired ? nil : .failed(outcome)
        case .rejected(.overloaded) where mayRetry:
            return nil
        case .transacted, .rejected:
            return .failed(outcome)
        default:
            if phase == .committing { return .failed(outcome) }
            // Only the last transaction makes the commands take effect. The intermediate transactions are idempotent.
            return phase != .marking && mayRetry ? nil : .failed(.rejected(.timeout))
        }
    }

    /// Moves on after a successful transaction. Returns the result, or `nil` if another transaction follows.
    private func advance(rootVersion writtenVersion: Version?) -> Result? {
        switch phase {
        case .marking:
            (rootVersion, phase) = (writtenVersion, .comparing)
        case .comparing:
            remainingComparisons = remainingComparisons.dropFirst(lastAttempt.count)
            guard remainingComparisons.isEmpty else { break }
            guard isWrite else { return .committed(nil) }
            phase = .staging
        case .staging:
            unstagedRecords.removeFirst(lastAttempt.count)
            if unstagedRecords.isEmpty, unstagedSteps.isEmpty { phase = .committing }
        case .committing:
            return .committed(writeSet.stepNumbers.isEmpty ? nil : writtenVersion.map { (committedMarker, $0) })
        }
        return nil
    }

    private func recordsToStage() -> [WriteSet.Write] {
        var (records, bytes): ([WriteSet.Write], Int) = ([], 0)
        while bytes < limits.stepBytes, records.count < limits.stepRecords {
            if records.count == unstagedRecords.count {
                guard let step = unstagedSteps.popFirst() else { break }
                unstagedRecords += writeSet.stage(step: step, partBytes: partBytes)
            }
            records.append(unstagedRecords[records.count])
            bytes += records[records.count - 1].value?.bytes.count ?? 0
        }
        lastAttempt.count = records.count
        return records
    }

    private func transaction(_ writes: [WriteSet.Write], tests: [Transaction.Test] = []) -> Transaction {
        Transaction(tests: [Transaction.Test(layout.rootKey, version: rootVersion)] + tests, writes: writes)
    }
}

extension WriteSetMarker {
    /// The write to the root record: it stores this marker while committed steps remain, and otherwise restores the
    /// ordinary root.
    func rootWrite(in layout: KeyLayout) -> WriteSet.Write {
        (layout.rootKey, (steps.isEmpty ? root : encoded).map { RecordSet.Value($0) })
    }
}

extension Outcome {
    /// The version that a transaction's first operation has written.
    var firstVersion: Version? {
        guard case .transacted(true, let outcomes) = self, case .written(let version, _, _, _) = outcomes.first else {
            return nil
        }
        return version
    }
}
