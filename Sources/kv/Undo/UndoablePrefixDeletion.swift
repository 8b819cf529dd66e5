import KVClient
import KVDocuments
import KVProtocols

/// Saves the keys with a prefix, and deletes each one on condition of its saved version. The server's own prefix delete
/// would also remove values that were written after they were read.
struct UndoablePrefixDeletion {
    private static let batchSize = 2_000

    private let recorder: UndoRecorder
    private let prefix: String
    private let progress = ProgressBar()
    private var deletedCount = 0
    private var isDeleting = false

    init(_ recorder: UndoRecorder, prefix: String) {
        self.recorder = recorder
        self.prefix = prefix
    }

    /// Returns the number of deleted keys.
    /// - Parameter deleteRest: deletes the remaining keys if they cannot be saved, and returns their number.
    mutating func run(deleteRest: () async throws -> Int) async throws -> Int {
        do {
            do { try await saveAndDelete() } catch {
                progress.erase()
                let failure: CommandFailure = CommandFailure(error) ?? CommandFailure(.error, "\(error)")
                guard failure.code != .outcomeUnknown else {
                    throw PrefixRequest.partialDeleteFailure(after: deletedCount, by: failure)
                }
                // Only a full disk needs the server's delete. After another rejection, a later run can save the rest.
                guard !isDeleting || failure.isDiskFull else { throw failure }
                try await recorder.giveUp(failure)
            }
            progress.erase()
            return try await deletedCount + (recorder.isSaving ? 0 : deleteRest())
        } catch let failure as CommandFailure where deletedCount > 0 && failure.code != .outcomeUnknown {
            throw PrefixRequest.partialDeleteFailure(after: deletedCount, by: failure)
        }
    }

    private mutating func saveAndDelete() async throws {
        var entries: [Entry] = try await list()
        // The server checks the prefix below, and a whole database includes its scripts, which are internal records.
        let store: StoreClient = try await recorder.reader.allowingInternalRecords().client.makeStoreClient()
        for _ in 0..<UndoRecorder.maximumAttempts {
            try await recorder.save(entries.map(Self.change))
            guard await recorder.isSaving else { return }
            if !exchange(&isDeleting, with: true) {
                // No key follows the last, so this only checks the permission and adds the usual audit record.
                _ = try await PrefixRequest(reader: recorder.reader, prefix: prefix).delete(
                    all: prefix.isEmpty, dryRun: false, after: Key.last.description)
            }
            let changedKeys: [String] = try await delete(entries, from: store)
            entries = try await RestoreTarget.mapConcurrently(changedKeys) { try await store.get($0) }.compactMap(
                \.self)
            if entries.isEmpty { return }
        }
        progress.erase()
        try await recorder.giveUp(UndoRecorder.contention)
    }

    private func list() async throws -> [Entry] {
        var (entries, size): ([Entry], Int) = ([], 0)
        defer { progress.erase() }
        // A failover must not cost the undo.
        let retry = Retry(for: .milliseconds(recorder.reader.target.timeoutMilliseconds))
        var cursor: String?
        repeat {
            let page: KeysDocument = try await retry.run(timeoutMessage: { $0 }) {
                try await recorder.reader.list(prefix, cursor: cursor, [("values", "true")]).page
            }
            for entry in try page.keys.map({ try $0.entry() }) {
                entries.append(entry)
                size += Self.change(entry).size
            }
            guard size <= UndoFile.maximumBytes else { throw UndoRecorder.tooLarge }
            progress.show("saving", UInt64(entries.count), of: 0)
            cursor = page.nextCursor
        } while cursor != nil
        return entries
    }

    /// Returns the keys that were kept because they have another version.
    private mutating func delete(_ entries: [Entry], from store: StoreClient) async throws -> [String] {
        var changedKeys: [String] = []
        for start in stride(from: 0, to: entries.count, by: Self.batchSize) {
            try await RestoreTarget.forEachConcurrently(Array(entries[start...].prefix(Self.batchSize))) {
                [recorder] entry in
                try await recorder.perform([Self.change(entry)]) { try await Self.delete(entry, from: store) }
            } done: { entry, isDeleted in
                if isDeleted { deletedCount += 1 } else { changedKeys.append(entry.key) }
            }
            progress.show("deleted", UInt64(deletedCount), of: 0)
        }
        return changedKeys
    }

    private static func delete(_ entry: Entry, from store: StoreClient) async throws(StoreError) -> Bool {
        do { try await store.delete(entry.key, ifVersion: entry.version) } catch {
            guard error.kind == .conflict else { throw error }
            return false
        }
        return true
    }

    private static func change(_ entry: Entry) -> UndoChange {
        UndoChange(key: Key(unchecked: Array(entry.key.utf8)), before: .init(entry), after: nil)
    }
}
