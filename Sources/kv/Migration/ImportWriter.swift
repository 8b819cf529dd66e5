import KVClient
import KVHTTP
import KVProtocols
import KVSystem

/// Writes entries that share a slot.
///
/// Every write requires that its key is absent or still has the version just read. After an unknown outcome the keys
/// are read again, and a delayed write cannot replace another client's newer value.
struct ImportWriter: Sendable {
    private struct Write {
        let entry: ImportEntry
        var replacing: KVProtocols.Version?
    }

    private static let retryTimeout = Duration.seconds(30)
    /// Expiry times are sent as TTLs, so latency shifts them slightly.
    private static let expiryToleranceMilliseconds: UInt64 = 1_000

    let store: StoreClient
    let overwrites: Bool
    let isDryRun: Bool

    func write(_ entries: [ImportEntry]) async throws -> ImportOutcome {
        var outcome = ImportOutcome()
        var rest = entries[...]
        while !rest.isEmpty {
            // A transaction can write a key only once.
            var seen: Set<Key> = []
            let distinct = rest.prefix { seen.insert($0.key).inserted }
            try await write(distinct.map { Write(entry: $0) }, &outcome)
            rest = rest.dropFirst(distinct.count)
        }
        return outcome
    }

    private func write(_ all: [Write], _ outcome: inout ImportOutcome) async throws {
        let deadline = ContinuousClock.now + Self.retryTimeout
        var writes = all
        var needsRead = isDryRun
        var conflicts = 0
        while conflicts < 3 || (writes.count == 1 && ContinuousClock.now < deadline) {
            let now = Clocks.wallMilliseconds()
            let live = writes.filter { $0.entry.expiresAt == 0 || $0.entry.expiresAt > now }
            outcome.expired += writes.count - live.count
            writes = live
            do throws(StoreError) {
                if needsRead { writes = try await compare(writes, &outcome) }
                needsRead = true
                if try await commit(writes) { return outcome.written += writes.count }
                conflicts += 1
            } catch {
                if error.kind == .invalid { return try await isolate(writes, error.message, &outcome) }
                guard error.isTemporary, ContinuousClock.now < deadline else {
                    let key = ImportReport.quoted(writes.first?.entry.key.bytes ?? [])
                    throw CommandFailure(
                        .error,
                        "the import stopped at \(key): \(error.message). The totals omit requests that were in "
                            + "progress. To resume, fix the cause and run the same command again")
                }
                try await Task.sleep(for: .milliseconds(200))
            }
        }
        try await isolate(writes, "another client keeps changing it", &outcome)
    }

    /// Writes the entries separately, so that one that fails does not affect the others.
    private func isolate(_ writes: [Write], _ reason: String, _ outcome: inout ImportOutcome) async throws {
        guard writes.count > 1 else {
            return outcome.failures += writes.map { "\(ImportReport.quoted($0.entry.key.bytes)): \(reason)" }
        }
        for single in writes { try await write([single], &outcome) }
    }

    /// Reads the keys and returns the writes that are still needed.
    private func compare(_ writes: [Write], _ outcome: inout ImportOutcome) async throws(StoreError) -> [Write] {
        let results = try await store.batch(writes.map { .get($0.entry.key.description) })
        for result in results { if let error = result.error { throw error } }
        var needed: [Write] = []
        for (write, result) in zip(writes, results) {
            if let stored = result.entry, matches(stored, write.entry) {
                outcome.present += 1
            } else if result.entry == nil || overwrites {
                needed.append(Write(entry: write.entry, replacing: result.entry?.version))
            } else {
                outcome.different.append(ImportReport.quoted(write.entry.key.bytes))
            }
        }
        return needed
    }

    private func matches(_ stored: Entry, _ entry: ImportEntry) -> Bool {
        let expiresAt = stored.expiresAt ?? 0
        let shift = max(expiresAt, entry.expiresAt) - min(expiresAt, entry.expiresAt)
        return stored.value == entry.value && (!overwrites || shift <= Self.expiryToleranceMilliseconds)
    }

    /// - Returns: `false` if a condition failed and nothing was written.
    private func commit(_ writes: [Write]) async throws(StoreError) -> Bool {
        guard let first = writes.first, !isDryRun else { return true }
        if writes.count > 1 { return try await store.commit(json: Self.transaction(writes), near: first.entry.key) }
        do throws(StoreError) {
            try await store.put(
                first.entry.key.description, first.entry.value, ttl: Self.ttl(of: first.entry),
                first.replacing.map { .ifVersion($0) } ?? .ifAbsent)
            return true
        } catch {
            guard error.kind == .conflict else { throw error }
            return false
        }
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
            json.name(write.replacing == nil ? "absent" : "version")
            if let version = write.replacing { json.string(version) } else { json.boolean(true) }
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
