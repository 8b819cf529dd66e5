import KVProtocols
import Synchronization

extension FileBackend {
    /// The minimum number of files for which syncing the whole file system is cheaper than syncing each file. On ext4,
    /// `syncfs` takes a quarter of the CPU time per file and a third of the elapsed time.
    private static let syncfsThreshold = 32

    /// Writes and syncs a temporary file for every operation that stores a record or a metadata value. Overwrites spare
    /// files (files of replaced records) if there are any. Readers see none of the writes yet.
    /// - Returns: each of those operations, with the name of its temporary file.
    func stage(
        _ operations: ArraySlice<StorageOperation>, _ directories: FileDirectories, _ writerState: inout FileWriterState
    ) throws(StorageError) -> ArraySlice<(operation: StorageOperation, temporary: String)> {
        var staged: [(operation: StorageOperation, temporary: String)] = []
        let usesSyncfs = operations.count { $0.storesFile } >= FileBackend.syncfsThreshold
        if writerState.spares.count > 0 { announceReuse() }
        do throws(StorageError) {
            // These files stay open until they are synced individually. There are fewer than `syncfsThreshold`.
            var unsyncedFiles: [StagedFile] = []
            for operation in operations where operation.storesFile {
                let spare = writerState.spares.take()
                let name = spare ?? writerState.nextTemporaryName()
                staged.append((operation, name))
                let file: OpenFile
                var previousLength = 0
                if spare == nil {
                    file = try directories.temporary.createFile(name)
                } else {
                    file = try directories.temporary.openForReuse(name, length: &previousLength)
                }
                let length = try write(operation, to: file)
                if previousLength > length { try file.truncate(at: length) }
                if usesSyncfs { continue }
                file.startWriteback()
                unsyncedFiles.append(StagedFile(file))
            }
            for file in unsyncedFiles { try requireSyncSuccess(file.file.sync(), directories) }
            if usesSyncfs { try sync(staged, directories) }
        } catch {
            for (_, temporary) in staged { discard(temporary, directories) }
            throw error
        }
        return staged[...]
    }

    /// A file to be synced. This is a class because arrays can't hold noncopyable values.
    private final class StagedFile {
        let file: OpenFile
        init(_ file: consuming OpenFile) { self.file = file }
    }

    /// Writes the operation's content and attributes to `file`.
    /// - Returns: the length in bytes that the file must have.
    private func write(_ operation: StorageOperation, to file: borrowing OpenFile) throws(StorageError) -> Int {
        switch operation {
        case .put(_, let key, let record):
            if let value = record.value { try file.write(value) }
            try file.setHeader(RecordHeader(record))
            if FileName.withName(of: key, { FileName.isHashed($0) }) {
                try file.setAttribute(OpenFile.keyAttribute, key.bytes)
            }
            return record.value?.count ?? 0
        case .metadata(let scope, let name, let value?):
            let content = FileDirectories.metadataFileContent(FileDirectories.metadataFileName(scope, name), value)
            try file.write(content)
            return content.count
        default: return 0
        }
    }

    /// Throws `.poisoned` unless `code`, the `errno` of a sync, is zero.
    private func requireSyncSuccess(_ code: Int32, _ directories: FileDirectories) throws(StorageError) {
        guard code == 0 else { throw .poisonedBySync(code, path: directories.temporary.path) }
    }

    private func sync(
        _ staged: [(operation: StorageOperation, temporary: String)], _ directories: FileDirectories
    ) throws(StorageError) {
        guard let code = directories.temporary.syncFileSystem() else {
            for (_, name) in staged { try syncTemporaryFile(name, directories) }
            return
        }
        try requireSyncSuccess(code, directories)
    }

    private func syncTemporaryFile(_ temporary: String, _ directories: FileDirectories) throws(StorageError) {
        guard let file = try directories.temporary.openFile(temporary) else {
            throw StorageError(
                .io, "a temporary file disappeared; make sure that no other process writes to the data directory",
                path: directories.temporary.path)
        }
        try requireSyncSuccess(file.sync(), directories)
    }

    /// Removes a temporary file. Errors are ignored, because opening the backend also removes temporary files.
    func discard(_ temporary: String, _ directories: FileDirectories) {
        do throws(StorageError) { try directories.temporary.remove(temporary) } catch {}
    }

    func removeSpares(_ writerState: inout FileWriterState, _ directories: FileDirectories) {
        for name in writerState.spares.removeAll() { discard(name, directories) }
        spareCount.store(0, ordering: .relaxed)
    }
}

extension StorageOperation {
    /// Whether this operation writes a new file.
    fileprivate var storesFile: Bool {
        switch self {
        case .put: true
        case .metadata(_, _, let value): value != nil
        case .purge, .wipe: false
        }
    }
}
