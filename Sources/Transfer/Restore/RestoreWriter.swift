import KVClient
import KVEssentials
import KVProtocols

/// Applies the changes of a restore to the cluster.
///
/// Every write, except the repair of an unreadable key, has a condition: its key must still be as it was last read. A
/// delayed write therefore cannot replace another client's newer value.
struct RestoreWriter: Sendable {
    struct Change: Sendable {
        let key: Key
        /// The new value; `nil` deletes the key.
        let entry: ImportEntry?
        let redisRecord: RedisRecord?
        /// The key's state in the plan; `nil` if it was absent.
        let expected: StoredState?
        /// Whether the plan could not read the key.
        var needsRead = false

        var write: ConditionalWrite {
            ConditionalWrite(key, entry?.value, expiresAt: entry?.expiresAt ?? 0, over: expected?.version)
        }

        init(writing entry: ImportEntry, over expected: StoredState?) {
            (key, self.entry, redisRecord, self.expected) = (entry.key, entry, RedisRecord(entry), expected)
        }

        init(deleting stored: ImportEntry, _ expected: StoredState) {
            (key, entry, redisRecord, self.expected) = (stored.key, nil, RedisRecord(stored), expected)
        }
    }

    enum Outcome: Sendable {
        case applied
        /// The key was already as the change would leave it.
        case unnecessary
        /// Another client has changed the key since the plan, and its change remains.
        case kept
        case rejected(reason: String)
    }

    /// After this many failed conditions in a row, the key is left to the client that keeps changing it.
    private static let maximumConflicts = 10

    let target: RestoreTarget
    let rules: RestoreRules

    /// Applies the changes in any order, and passes each outcome to `done`. After an error, `done` has received the
    /// outcomes that are known.
    func apply(_ changes: [Change], done: (Change, Outcome) -> Void) async throws {
        var pending: [Change] = changes.filter { !$0.needsRead }
        var retries: [(change: Change, failure: StoreError?)] = changes.filter(\.needsRead).map { ($0, nil) }
        while !pending.isEmpty || !retries.isEmpty {
            var unsent: [Change] = []
            for (change, result) in zip(pending, await target.store.write(pending.map(\.write))) {
                switch result {
                case .applied: done(change, .applied)
                case .failed(let error): retries.append((change, error))
                case .notSent: unsent.append(change)
                }
            }
            try await RestoreTarget.forEachConcurrently(retries, { try await retry($0.change, after: $0.failure) }) {
                done($0.change, $1)
            }
            (pending, retries) = (unsent, [])
        }
    }

    /// Reads the key, and applies the change unless that is unnecessary or would replace another client's change.
    /// - Parameter failure: that of the first attempt, if there was one.
    private func retry(_ change: Change, after failure: StoreError?) async throws -> Outcome {
        if let failure, failure.kind == .invalid { return .rejected(reason: failure.message) }
        // Reverting a deduplication record could make the leader apply a resent batch twice.
        let overwrites: Bool = rules.mode.overwrites && change.redisRecord?.role != .deduplication
        var (expected, mayHaveWritten): (StoredState?, Bool) = (change.expected, failure?.mayHaveHappened == true)
        return try await target.retrying(change.key) {
            if let failure, failure.kind == .refused { throw failure }
            for _ in 0..<Self.maximumConflicts {
                do throws(StoreError) {
                    let current: StoredState? = try await read(change.key)
                    if isResult(current, of: change) { return mayHaveWritten ? .applied : .unnecessary }
                    // After an unknown outcome, another client's change may have followed this one.
                    guard isUnchanged(current, since: expected) || overwrites && !mayHaveWritten else { return .kept }
                    expected = current
                    try await send(change, expected.map { .ifVersion($0.version) } ?? .ifAbsent)
                    return .applied
                } catch {
                    if error.kind == .conflict { continue }
                    if error.kind == .invalid { return .rejected(reason: error.message) }
                    mayHaveWritten = mayHaveWritten || error.mayHaveHappened
                    let isUnreadable: Bool = error.kind == .unavailable && error.code == "storage_failed"
                    guard isUnreadable, overwrites, !mayHaveWritten else { throw error }
                    return try await repair(change)
                }
            }
            return .kept
        }
    }

    private func read(_ key: Key) async throws(StoreError) -> StoredState? {
        try await target.get(key).map { StoredState($0.entry, version: $0.version) }
    }

    private func isResult(_ current: StoredState?, of change: Change) -> Bool {
        current?.content == change.entry.map(SnapshotIndex.content) && current.map { rules.isSafe($0.version) } != false
    }

    /// Versions are not compared, because a failover can change them without a write.
    private func isUnchanged(_ current: StoredState?, since expected: StoredState?) -> Bool {
        guard current == nil, let expiresAt = expected?.expiresAt else { return current?.content == expected?.content }
        return expiresAt != 0 && expiresAt <= target.context.now
    }

    private func send(_ change: Change, _ condition: StoreClient.Condition) async throws(StoreError) {
        if let entry = change.entry {
            return try await target.store.put(entry.key, entry.value, expiresAt: entry.expiresAt, condition)
        }
        let version: Version? = if case .ifVersion(let version) = condition { version } else { nil }
        try await target.store.delete(change.key.description, ifVersion: version)
    }

    /// Changes a key that has no intact replica. Such a key has no version to compare, so only an unconditional write
    /// repairs it. That write is not retried after an unknown outcome.
    private func repair(_ change: Change) async throws(TransferError) -> Outcome {
        do throws(StoreError) {
            try await send(change, .always)
            return .applied
        } catch {
            guard error.kind == .outcomeUnknown else { throw TransferError(error) }
            throw TransferError(
                .outcomeUnknown,
                "the write that replaces the unreadable key \(ImportReport.quoted(change.key.bytes)) may still take "
                    + "effect: \(error.message). Run the same command again to resume")
        }
    }
}
