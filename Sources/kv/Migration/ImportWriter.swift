import KVClient
import KVHTTP
import KVProtocols
import KVSystem

/// Writes the entries of an import or a restore to the cluster, in batches whose keys share a slot.
///
/// Every write, except that of `replaceUnreadable`, has a condition: its key must be absent, or must still have the
/// version that was just read. A delayed write therefore cannot replace another client's newer value. After an unknown
/// outcome, the keys are read again.
struct ImportWriter: Sendable {
    private struct Write {
        let entry: ImportEntry
        /// The stored entry that the write replaces, as it was last read; `nil` if the key is expected to be absent.
        var replacedEntry: Entry?
        /// Whether an earlier attempt had an unknown outcome.
        var hadUnknownOutcome = false

        /// Whether `stored`, the key's current state, shows that the key was written or deleted since `replacedEntry`
        /// was read. Versions are not compared, because a failover can change the version without a write.
        func isOutdated(by stored: Entry?) -> Bool {
            guard let stored else {
                return replacedEntry.map { $0.expiresAt ?? .max > Clocks.wallMilliseconds() } ?? false
            }
            return stored.value != replacedEntry?.value || stored.expiresAt != replacedEntry?.expiresAt
        }
    }

    private enum AttemptResult {
        case done
        /// A condition failed, so nothing was written.
        case conflict
        /// The request was rejected as invalid, with this message.
        case rejected(String)
    }

    /// The largest difference at which two expiry times count as equal. An import sends them as TTLs, so
    /// latency shifts them slightly.
    private static let expiryToleranceMilliseconds: UInt64 = 1_000

    let store: StoreClient
    let overwrites: Bool
    let isDryRun: Bool
    var purpose = WritePurpose.importing
    var recorder: UndoRecorder?

    /// Whether two expiry times count as equal. 0 means that the key does not expire.
    static func expiryMatches(_ first: UInt64, _ second: UInt64) -> Bool {
        max(first, second) - min(first, second) <= expiryToleranceMilliseconds
    }

    /// Whether this is a restore that overwrites existing keys. Such a restore writes a key even if the key already has
    /// the same value.
    private var isOverwritingRestore: Bool { overwrites && purpose == .restoring }

    func write(_ entries: [ImportEntry]) async throws -> ImportOutcome {
        var outcome = ImportOutcome()
        var remaining = entries[...]
        while !remaining.isEmpty {
            // A transaction can write a key only once.
            var seen: Set<Key> = []
            let distinct = remaining.prefix { seen.insert($0.key).inserted }
            try await write(distinct.map { Write(entry: $0) }, &outcome)
            remaining = remaining.dropFirst(distinct.count)
        }
        return outcome
    }

    private func write(_ batch: [Write], _ outcome: inout ImportOutcome) async throws {
        let deadline = ContinuousClock.now + purpose.retryTimeout
        var writes = batch
        // A restore that overwrites must read first. Otherwise, after an unknown outcome, it could not distinguish the
        // key's old value from a value that another client wrote after the restore's write.
        var needsRead = await recorder?.isSaving == true || isDryRun || isOverwritingRestore
        var conflicts = 0
        while conflicts < 3 || (writes.count == 1 && ContinuousClock.now < deadline) {
            guard let key = writes.first?.entry.key else { return }
            let result: AttemptResult = try await purpose.runWithRetries(key: key, Retry(for: deadline - .now)) {
                defer { needsRead = true }
                return try await attempt(&writes, needsRead: needsRead, &outcome)
            }
            switch result {
            case .done: return outcome.writtenCount += writes.count
            case .conflict: conflicts += 1
            case .rejected(let reason): return try await writeSeparately(writes, reason, &outcome)
            }
        }
        try await writeSeparately(writes, "another client keeps changing it", &outcome)
    }

    /// Makes one attempt to send `writes`. Entries that need no write are first removed from `writes` and counted in
    /// `outcome`.
    private func attempt(
        _ writes: inout [Write], needsRead: Bool, _ outcome: inout ImportOutcome
    ) async throws -> AttemptResult {
        let now = Clocks.wallMilliseconds()
        let unexpired = writes.filter { $0.entry.expiresAt == 0 || $0.entry.expiresAt > now }
        outcome.expiredCount += writes.count - unexpired.count
        writes = unexpired
        do {
            if needsRead { writes = try await filterNeededWrites(writes, &outcome) }
            guard let recorder, await recorder.isSaving else { return try await commit(writes) ? .done : .conflict }
            let changes: [UndoChange] = writes.map { UndoChange(importing: $0.entry, over: $0.replacedEntry) }
            guard try await recorder.perform(changes, { [writes] in try await commit(writes) }) else {
                return .conflict
            }
            for change in changes { await recorder.readExpiry(of: change.key) }
            return .done
        } catch let error as StoreError {
            if error.kind == .invalid { return .rejected(error.message) }
            if error.mayHaveHappened { for index in writes.indices { writes[index].hadUnknownOutcome = true } }
            let isUnreadable = error.kind == .unavailable && error.code == "storage_failed"
            guard isUnreadable, isOverwritingRestore, writes.count == 1, !writes[0].hadUnknownOutcome else {
                throw CommandFailure(error)
            }
            try await replaceUnreadable(writes[0].entry)
            return .done
        }
    }

    /// Overwrites a key that has no intact replica. Such a key has no version to compare, so only an unconditional
    /// write repairs it. That write is not retried after an unknown outcome.
    private func replaceUnreadable(_ entry: ImportEntry) async throws(CommandFailure) {
        do throws(StoreError) {
            try await put(entry, .always)
        } catch {
            guard error.kind == .outcomeUnknown else { throw CommandFailure(error) }
            throw CommandFailure(
                .outcomeUnknown,
                "the write that replaces the unreadable key \(ImportReport.quoted(entry.key.bytes)) may still take "
                    + "effect: \(error.message). Run the same command again to resume")
        }
    }

    /// Retries a failed batch one entry at a time, so that one failing entry does not affect the rest. A batch of one
    /// entry is recorded as failed with `reason`.
    private func writeSeparately(_ writes: [Write], _ reason: String, _ outcome: inout ImportOutcome) async throws {
        guard writes.count > 1 else {
            return outcome.failures += writes.map { "\(ImportReport.quoted($0.entry.key.bytes)): \(reason)" }
        }
        for single in writes { try await write([single], &outcome) }
    }

    /// Reads the keys and returns the writes that are still needed.
    private func filterNeededWrites(_ writes: [Write], _ outcome: inout ImportOutcome) async throws(StoreError)
        -> [Write]
    {
        var needed: [Write] = []
        for (var write, stored) in zip(writes, try await read(writes)) {
            if isOverwritingRestore, write.hadUnknownOutcome, write.isOutdated(by: stored) {
                // The key has changed, either through this writer's earlier attempt or through another client. Do not
                // write again, because another client's change may have come after that attempt and must be kept.
                if stored?.value == write.entry.value {
                    outcome.writtenCount += 1
                } else {
                    outcome.conflictingKeys.append(ImportReport.quoted(write.entry.key.bytes))
                }
            } else if !isOverwritingRestore, let stored, matches(stored, write.entry) {
                outcome.alreadyPresentCount += 1
            } else if stored == nil || overwrites {
                write.replacedEntry = stored
                needed.append(write)
            } else {
                outcome.conflictingKeys.append(ImportReport.quoted(write.entry.key.bytes))
            }
        }
        return needed
    }

    private func read(_ writes: [Write]) async throws(StoreError) -> [Entry?] {
        // A single get goes straight to the leader, and returns the value without encoding it.
        if writes.count == 1 { return [try await store.get(writes[0].entry.key.description)] }
        return try await store.batch(writes.map { .get($0.entry.key.description) }).map(\.entry)
    }

    private func matches(_ stored: Entry, _ entry: ImportEntry) -> Bool {
        let comparesExpiry: Bool = overwrites || purpose == .restoring
        return stored.value == entry.value
            && (!comparesExpiry || Self.expiryMatches(entry.expiresAt, stored.expiresAt ?? 0))
    }

    /// Sends the writes. Returns `false` if a condition failed and nothing was written.
    private func commit(_ writes: [Write]) async throws(StoreError) -> Bool {
        guard let first = writes.first, !isDryRun else { return true }
        if writes.count > 1 {
            return try await store.commit(json: Self.transaction(writes), routingKey: first.entry.key)
        }
        do throws(StoreError) {
            try await put(first.entry, first.replacedEntry.map { .ifVersion($0.version) } ?? .ifAbsent)
            return true
        } catch {
            guard error.kind == .conflict else { throw error }
            return false
        }
    }

    private func put(_ entry: ImportEntry, _ condition: StoreClient.Condition) async throws(StoreError) {
        if purpose == .restoring {
            return try await store.put(entry.key, entry.value, expiresAt: entry.expiresAt, condition)
        }
        try await store.put(entry.key.description, entry.value, ttl: Self.ttl(of: entry), condition)
    }

    private static func ttl(of entry: ImportEntry) -> Duration? {
        guard entry.expiresAt != 0 else { return nil }
        let now = Clocks.wallMilliseconds()
        return .milliseconds(max(entry.expiresAt, now + 1) - now)
    }

    private static func transaction(_ writes: [Write]) -> [UInt8] {
        var json = JSONWriter(capacity: writes.count * 256)
        json.beginObject()
        json.name("if")
        json.beginArray()
        for write in writes {
            json.beginObject()
            json.name("key")
            json.string(utf8: write.entry.key.bytes)
            json.name(write.replacedEntry == nil ? "absent" : "version")
            if let version = write.replacedEntry?.version { json.string(version) } else { json.boolean(true) }
            json.endObject()
        }
        json.endArray()
        json.name("then")
        json.beginArray()
        for write in writes {
            json.beginObject()
            json.name("op")
            json.string("put")
            json.name("key")
            json.string(utf8: write.entry.key.bytes)
            json.value(write.entry.value)
            if let ttl = ttl(of: write.entry) {
                json.name("ttl")
                json.raw(Array(String(ttl / Duration.seconds(1)).utf8))
            }
            json.endObject()
        }
        json.endArray()
        json.endObject()
        return json.finishBytes()
    }
}
