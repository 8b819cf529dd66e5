import DequeModule
import KVClient
import KVProtocols
import KVSnapshot

/// Reads an import's source ahead, so that one write of the undo file can hold everything that the import replaces.
struct UndoableImport<Source: ImportSource>: ImportSource {
    private(set) var source: Source
    private var items: Deque<ImportItem> = []
    /// The end of the source or its error, if it was reached while reading ahead.
    private var end: Result<Void, any Error>?

    /// - Parameter recorder: with `nil`, the items only pass through.
    init(_ source: Source, _ recorder: UndoRecorder?, _ store: StoreClient) async throws {
        self.source = source
        guard let recorder else { return }
        do {
            try await recorder.save(Self.changes(for: readAhead(), in: store, recorder.context))
        } catch {
            try await recorder.giveUp(error)
        }
    }

    mutating func next() async throws -> ImportItem? {
        if let item = items.popFirst() { return item }
        guard let end else { return try await source.next() }
        try end.get()
        return nil
    }

    /// Returns the first entry of each key.
    private mutating func readAhead() async throws -> [ImportEntry] {
        var (entries, keys, size): ([ImportEntry], Set<Key>, Int) = ([], [], 0)
        while size <= UndoFile.maximumBytes {
            var item: ImportItem?
            do { item = try await source.next() } catch { end = .failure(error) }
            guard let item else {
                end = end ?? .success(())
                return entries
            }
            items.append(item)
            size += UndoChange.overheadBytes
            guard case .entry(let entry, _) = item else { continue }
            size += entry.size
            if keys.insert(entry.key).inserted { entries.append(entry) }
        }
        throw UndoRecorder.tooLarge
    }

    private static func changes(for entries: [ImportEntry], in store: StoreClient, _ context: TransferContext)
        async throws -> [UndoChange]
    {
        defer { context.endProgress() }
        var (changes, size): ([UndoChange], Int) = ([], 0)
        try await store.read(entries.map(\.key)) { index, stored in
            changes.append(UndoChange(importing: entries[index], over: stored))
            size += changes[index].size
            context.progress(.saving, changes.count, of: UInt64(entries.count))
            guard size <= UndoFile.maximumBytes else { throw UndoRecorder.tooLarge }
        }
        return changes
    }
}

extension UndoChange {
    init(importing entry: ImportEntry, over stored: Entry?) {
        self.init(
            key: entry.key, before: stored.map { .init($0) },
            after: UndoHead.Written(entry.value, expiresAt: entry.expiresAt, isExact: true))
    }
}

extension StoreClient {
    /// Reads the keys in order, in batches that are small enough to bound the memory for large values.
    func read(_ keys: [Key], _ visit: (_ index: Int, Entry?) throws -> Void) async throws {
        let batchSize = 128
        for start in stride(from: 0, to: keys.count, by: batchSize) {
            let results: [BatchResult] = try await batch(keys[start...].prefix(batchSize).map { .get($0.description) })
            for (offset, result) in results.enumerated() { try visit(start + offset, result.entry) }
        }
    }
}
