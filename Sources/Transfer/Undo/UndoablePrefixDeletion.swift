import KVClient
import KVDocuments
import KVProtocols

/// Saves the keys with a prefix, and deletes each one on condition of its saved version. The server's own prefix delete
/// would also remove values that were written after they were read.
package struct UndoablePrefixDeletion {
    private let recorder: UndoRecorder
    private let prefix: String
    private var context: TransferContext { recorder.context }
    private var deletedCount = 0
    private var isDeleting = false

    package init(_ recorder: UndoRecorder, prefix: String) {
        self.recorder = recorder
        self.prefix = prefix
    }

    /// Returns the number of deleted keys.
    /// - Parameter deleteRest: deletes the remaining keys if they cannot be saved, and returns their number.
    package mutating func run(deleteRest: () async throws -> Int) async throws -> Int {
        do {
            do { try await saveAndDelete() } catch {
                context.endProgress()
                let failure: TransferError = TransferError(converting: error)
                guard failure.code != .outcomeUnknown else {
                    throw PrefixRequest.partialDeleteFailure(after: deletedCount, by: failure)
                }
                // Only a full disk needs the server's delete. After another rejection, a later run can save the rest.
                guard !isDeleting || failure.isDiskFull else { throw failure }
                try await recorder.giveUp(failure)
            }
            context.endProgress()
            return try await deletedCount + (recorder.isSaving ? 0 : deleteRest())
        } catch let failure as TransferError where deletedCount > 0 && failure.code != .outcomeUnknown {
            throw PrefixRequest.partialDeleteFailure(after: deletedCount, by: failure)
        }
    }

    private mutating func saveAndDelete() async throws {
        var entries: [Entry] = try await list()
        // The server checks the prefix below, and a whole database includes its scripts, which are internal records.
        let store: StoreClient = try await context.store.writingInternalRecords().discoveringNodes()
        for _ in 0..<UndoRecorder.maximumAttempts {
            try await recorder.save(entries.map(Self.change))
            guard await recorder.isSaving else { return }
            if !exchange(&isDeleting, with: true) {
                // No key follows the last, so this only checks the permission and adds the usual audit record.
                _ = try await PrefixRequest(context: context, prefix: prefix).delete(
                    all: prefix.isEmpty, dryRun: false, after: Key.last.description)
            }
            let changedKeys: [String] = try await delete(entries, from: store)
            entries = try await RestoreTarget.mapConcurrently(changedKeys) { try await store.get($0) }.compactMap(
                \.self)
            if entries.isEmpty { return }
        }
        context.endProgress()
        try await recorder.giveUp(UndoRecorder.contention)
    }

    private func list() async throws -> [Entry] {
        var (entries, size): ([Entry], Int) = ([], 0)
        defer { context.endProgress() }
        // A failover must not cost the undo.
        let retry = Retry(for: context.requestTimeout)
        var cursor: String?
        repeat {
            let page: KeysDocument = try await retry.run(timeoutMessage: { $0 }) {
                try await context.list(prefix, cursor: cursor, [("values", "true")]).page
            }
            for entry in try page.keys.map({ try $0.entry() }) {
                entries.append(entry)
                size += Self.change(entry).size
            }
            guard size <= UndoFile.maximumBytes else { throw UndoRecorder.tooLarge }
            context.progress(.saving, entries.count)
            cursor = page.nextCursor
        } while cursor != nil
        return entries
    }

    /// Returns the keys that were kept because they have another version.
    private mutating func delete(_ entries: [Entry], from store: StoreClient) async throws -> [String] {
        var changedKeys: [String] = []
        for window in entries.writeWindows {
            let changes: [UndoChange] = window.map(Self.change)
            let deletes: [ConditionalWrite] = zip(changes, window).map {
                ConditionalWrite($0.key, nil, over: $1.version)
            }
            var failure: StoreError?
            for (entry, result) in zip(window, try await recorder.perform(changes, as: deletes, in: store)) {
                switch result {
                case .applied: deletedCount += 1
                case .failed(let error) where error.kind == .conflict: changedKeys.append(entry.key)
                case .failed(let error): if failure?.mayHaveHappened != true { failure = error }
                case .notSent: break
                }
            }
            if let failure { throw failure }
            context.progress(.deleting, deletedCount)
        }
        return changedKeys
    }

    private static func change(_ entry: Entry) -> UndoChange {
        UndoChange(key: Key(unchecked: Array(entry.key.utf8)), before: .init(entry), after: nil)
    }
}
