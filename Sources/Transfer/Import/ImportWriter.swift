import KVClient
import KVProtocols

/// Writes the entries of an import to the cluster.
///
/// Every write has a condition: its key must be absent, or must still have the version that was just read. A delayed
/// write therefore cannot replace another client's newer value. After an unknown outcome, the key is read again.
struct ImportWriter: Sendable {
    private struct Write {
        let entry: ImportEntry
        /// The version that the write replaces, as it was last read; `nil` if the key is expected to be absent.
        var version: Version?
        /// Set only while the changes are saved.
        var change: UndoChange?
        /// Whether an earlier attempt had an unknown outcome.
        var mayHaveHappened: Bool = false
    }

    /// The largest difference at which two expiry times count as equal. Some inputs have TTLs, so the times differ
    /// between two runs.
    private static let expiryToleranceMilliseconds: UInt64 = 1_000

    let store: StoreClient
    let clock: TransferClock
    let overwrites: Bool
    let isDryRun: Bool
    var recorder: UndoRecorder?

    /// Whether two expiry times count as equal. 0 means that the key does not expire.
    static func expiryMatches(_ first: UInt64, _ second: UInt64) -> Bool {
        max(first, second) - min(first, second) <= expiryToleranceMilliseconds
    }

    /// Writes entries with the same key in their order, and the others in any order. After an error, `outcome` counts
    /// the entries whose results are known.
    func write(_ entries: [ImportEntry], _ outcome: inout ImportOutcome) async throws {
        var (rounds, nextRound): ([[Write]], [Key: Int]) = ([], Dictionary(minimumCapacity: entries.count))
        for entry in entries {
            let round: Int = nextRound[entry.key, default: 0]
            nextRound[entry.key] = round + 1
            if round == rounds.count { rounds.append([]) }
            rounds[round].append(Write(entry: entry))
        }
        for round in rounds { try await write(distinct: round, &outcome) }
    }

    private func write(distinct: [Write], _ outcome: inout ImportOutcome) async throws {
        let purpose: WritePurpose = .importing
        var (writes, deadline): ([Write], ContinuousClock.Instant) = (distinct, .now + purpose.retryTimeout)
        var needsRead: Bool = await recorder?.isSaving == true || isDryRun
        while let key = writes.first?.entry.key, ContinuousClock.now < deadline {
            let count: Int = writes.count
            try await purpose.runWithRetries(key: writes.first?.entry.key ?? key, Retry(for: deadline - .now)) {
                do {
                    try await attempt(&writes, needsRead: exchange(&needsRead, with: true), &outcome)
                } catch let error as StoreError {
                    // Progress restarts the timeout.
                    guard writes.count < count, TransferError(error).isTransient else { throw TransferError(error) }
                }
            }
            if writes.count < count { deadline = .now + purpose.retryTimeout }
        }
        for write in writes { outcome.fail(write.entry, "another client keeps changing it") }
    }

    /// Sends each write once, and leaves those in `writes` that need another attempt.
    private func attempt(_ writes: inout [Write], needsRead: Bool, _ outcome: inout ImportOutcome) async throws {
        let (now, count): (UInt64, Int) = (clock.milliseconds, writes.count)
        writes.removeAll { $0.entry.expiresAt != 0 && $0.entry.expiresAt <= now }
        outcome.expiredCount += count - writes.count
        if needsRead { writes = try await filterNeededWrites(writes, &outcome) }
        var (remaining, failure): ([Write], StoreError?) = ([], nil)
        for (write, result) in zip(writes, try await send(writes)) {
            switch result {
            case .applied: outcome.writtenCount += 1
            case .failed(let error) where error.kind == .invalid: outcome.fail(write.entry, error.message)
            case .failed(let error) where error.kind != .conflict:
                remaining.append(write)
                if error.mayHaveHappened { remaining[remaining.count - 1].mayHaveHappened = true }
                guard failure == nil || !TransferError(error).isTransient else { continue }
                // The error message names the first write.
                remaining.swapAt(0, remaining.count - 1)
                failure = error
            case .failed, .notSent: remaining.append(write)
            }
        }
        writes = remaining
        if let failure { throw failure }
    }

    private func send(_ writes: [Write]) async throws -> [ConditionalWrite.Result] {
        guard !isDryRun else { return writes.map { _ in .applied } }
        let conditional: [ConditionalWrite] = writes.map {
            ConditionalWrite($0.entry.key, $0.entry.value, expiresAt: $0.entry.expiresAt, over: $0.version)
        }
        guard let recorder, await recorder.isSaving else { return await store.write(conditional) }
        return try await recorder.perform(writes.compactMap(\.change), as: conditional, in: store)
    }

    /// Reads the keys and returns the writes that are still needed. It counts the others only if all reads succeed.
    private func filterNeededWrites(_ writes: [Write], _ outcome: inout ImportOutcome) async throws -> [Write] {
        var (needed, counted): ([Write], ImportOutcome) = ([], outcome)
        let isSaving: Bool = await recorder?.isSaving == true
        try await store.read(writes.map(\.entry.key)) { index, stored in
            let entry: ImportEntry = writes[index].entry
            if let stored, matches(stored, entry) {
                if writes[index].mayHaveHappened { counted.writtenCount += 1 } else { counted.alreadyPresentCount += 1 }
            } else if stored == nil || overwrites {
                let change: UndoChange? = isSaving ? UndoChange(importing: entry, over: stored) : nil
                needed.append(writes[index])
                (needed[needed.count - 1].version, needed[needed.count - 1].change) = (stored?.version, change)
            } else {
                counted.conflictingKeys.append(ImportReport.quoted(entry.key.bytes))
            }
        }
        outcome = counted
        return needed
    }

    private func matches(_ stored: Entry, _ entry: ImportEntry) -> Bool {
        stored.value == entry.value
            && (!overwrites || Self.expiryMatches(entry.expiresAt, stored.expiresAt ?? 0))
    }
}
