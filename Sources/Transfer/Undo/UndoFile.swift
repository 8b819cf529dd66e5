import KVProtocols
package import KVSnapshot

/// The snapshot that holds the records that one command has replaced.
package struct UndoFile {
    /// The limit on the sum of `UndoChange.size`. A file is held in memory, and its header must fit into one frame.
    static let maximumBytes = 128 << 20

    package let head: SnapshotHead
    package let command: String
    package let changes: [UndoChange]

    /// Reads and verifies a file.
    package static func read(_ path: String) throws -> UndoFile {
        do { return try UndoFile(path) } catch let error as SnapshotError {
            throw TransferError(.error, "cannot read \(path): \(error). `kv undo --list` shows the other files")
        }
    }

    private init(_ path: String) throws {
        let input = try SnapshotInput(path)
        let first: UndoFile = try UndoFile(nextIn: input, path: path)
        var changes: [Key: UndoChange] = [:]
        var part: UndoFile? = first
        while let additions = part?.changes {
            for change in additions { changes[change.key] = change }
            do { part = try UndoFile(nextIn: input, path: path) } catch is SnapshotError {
                // This is the end, or an append that was interrupted before its writes were sent.
                part = nil
            }
        }
        head = first.head
        command = first.command
        self.changes = changes.values.sorted { $0.key < $1.key }
    }

    /// Reads one snapshot. The file of an interrupted command can have several; see `UndoFileWriter`.
    private init(nextIn input: SnapshotInput, path: String) throws {
        var reader = try SnapshotReader(read: input.read)
        let invalid = TransferError(.error, "\(path) is not an undo file; for a backup, use `kv snapshot restore`")
        guard let undo = reader.head.undo else { throw invalid }
        var (changes, size): ([UndoChange], Int) = ([], 0)
        while let frame = try reader.next() {
            for saved in frame {
                guard changes.count < undo.written.count, size <= Self.maximumBytes else { throw invalid }
                let before = saved.record.value.map { UndoChange.Value(bytes: $0, expiresAt: saved.record.expiresAt) }
                let change = UndoChange(key: saved.key, before: before, after: undo.written[changes.count])
                changes.append(change)
                size += change.size
            }
        }
        head = reader.head
        command = undo.command
        self.changes = changes
    }
}
