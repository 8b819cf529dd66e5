import Glibc
import KVProtocols
import KVSnapshot
import KVSystem
import SystemPackage

/// Keeps an undo file up to date, in time that is linear in its changes.
///
/// A later change is appended as a further snapshot. The file is rewritten as one snapshot when those have doubled its
/// size, and when the command ends.
struct UndoFileWriter {
    private static let minimumAppendedBytes = 1 << 20

    let path: String
    private let command: String
    private let head: SnapshotHead
    /// What the file holds after `flush`.
    private(set) var changes: [Key: UndoChange] = [:]
    private(set) var exists = false
    private var unflushed: [Key: UndoChange] = [:]
    /// The sum of `UndoChange.size` over `changes`.
    private var size = 0
    private var appendedBytes = 0

    /// - Parameter path: must not exist.
    init(path: String, command: String, _ head: SnapshotHead) {
        self.path = path
        self.command = command
        self.head = head
    }

    /// Whether undoing with the file has the same effect as with `change`. A value that has expired since it was saved
    /// equals an absent one.
    func covers(_ change: UndoChange, now: UInt64) -> Bool {
        guard let saved = changes[change.key], saved.after == change.after else { return false }
        return saved.before == change.before || saved.restoredValue(now: now) == change.before
    }

    mutating func add(_ additions: [UndoChange]) throws(TransferError) {
        for change in additions {
            size += change.size - (changes.updateValue(change, forKey: change.key)?.size ?? 0)
            unflushed[change.key] = change
        }
        guard size <= UndoFile.maximumBytes else { throw UndoRecorder.tooLarge }
    }

    /// Makes `changes` durable. After an error, only `replace` and `delete` may follow.
    mutating func flush() throws {
        guard exists, appendedBytes <= max(size, Self.minimumAppendedBytes) else { return try replace(with: changes) }
        guard !unflushed.isEmpty else { return }
        var bytes: [UInt8] = []
        try encode(Array(unflushed.values)) { bytes += $0 }
        do {
            let file = try FileDescriptor.open(path, .writeOnly, options: [.append, .noFollow, .closeOnExec])
            try file.closeAfter {
                try file.writeAll(bytes)
                guard fdatasync(file.rawValue) == 0 else { throw Errno(rawValue: errno) }
            }
        } catch {
            throw TransferError(.error, "cannot write \(path): \(error)")
        }
        appendedBytes += bytes.count
        unflushed = [:]
    }

    /// Atomically replaces the file with one snapshot that only its owner can read. Durable on return.
    mutating func replace(with new: [Key: UndoChange]) throws {
        if exists, appendedBytes == 0, unflushed.isEmpty, new == changes { return }
        let file = try FileReplacement(sharedPath: path, replacing: exists)
        do {
            try encode(Array(new.values)) { try file.append($0) }
            try file.commit()
        } catch {
            file.abandon()
            throw error
        }
        (changes, unflushed, exists, appendedBytes) = (new, [:], true, 0)
        size = new.values.reduce(0) { $0 + $1.size }
    }

    mutating func delete() throws(Errno) {
        guard !exists || unlink(path) == 0 else { throw Errno(rawValue: errno) }
        exists = false
    }

    private func encode(_ changes: [UndoChange], to write: @escaping ([UInt8]) throws -> Void) throws {
        var head: SnapshotHead = head
        head.undo = UndoHead(command: command, written: changes.map(\.after))
        var writer = try SnapshotWriter(head, write: write)
        for change in changes {
            let record = Record(
                key: change.key, version: .zero, value: change.before?.bytes, expiresAt: change.before?.expiresAt ?? 0)
            try writer.add(change.key, record)
        }
        _ = try writer.finish()
    }
}
