import KVProtocols
import KVServer
import KVSnapshot

/// The snapshot that holds the records that one command has replaced.
struct UndoFile {
    /// The limit on the sum of `UndoChange.size`. A file is held in memory, and its header must fit into one frame.
    static let maximumBytes = 128 << 20

    let head: SnapshotHead
    let command: String
    let changes: [UndoChange]

    /// Reads and verifies a file.
    static func read(_ path: String) throws -> UndoFile {
        do { return try UndoFile(path) } catch let error as SnapshotError {
            throw CommandFailure(.error, "cannot read \(path): \(error). `kv undo --list` shows the other files")
        }
    }

    private init(_ path: String) throws {
        var reader = try SnapshotReader(read: SnapshotInput(path).read)
        let invalid = CommandFailure(.error, "\(path) is not an undo file; for a backup, use `kv snapshot restore`")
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
        self.changes = changes.sorted { $0.key < $1.key }
    }

    static func makeHead(cluster: String, clusterID: String) -> SnapshotHead {
        // Every release rejects `restore --replace` for this source. That would delete all the other keys.
        var head = SnapshotHead(source: .node, name: cluster, createdAt: WallClock.milliseconds())
        head.clusterID = clusterID
        return head
    }

    /// Atomically replaces the file with one that only its owner can read. Durable on return.
    static func write(_ changes: [UndoChange], of command: String, _ head: SnapshotHead, to path: String) throws {
        var head: SnapshotHead = head
        head.undo = UndoHead(command: command, written: changes.map(\.after))
        let file = try FileReplacement(path, suffix: FileReplacement.userPathSuffix)
        do {
            var writer = try SnapshotWriter(head) { try file.append($0) }
            for change in changes {
                let record = Record(
                    key: change.key, version: .zero, value: change.before?.bytes,
                    expiresAt: change.before?.expiresAt ?? 0)
                try writer.add(change.key, record)
            }
            _ = try writer.finish()
            try file.commit()
        } catch {
            file.abandon()
            throw error
        }
    }
}
