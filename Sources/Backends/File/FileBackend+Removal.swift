import KVProtocols
import Synchronization

extension FileBackend {
    /// The work that remains after a run (a part of a batch) has renamed its files into place: the directories to sync,
    /// and then the files to remove or to reuse.
    struct PendingCleanup {
        enum RemovalReason {
            /// The file was replaced by a record in the other directory (values or tombstones).
            case superseded
            case purge(PartitionID, Key, KeyIndex.Location)
            case metadata
        }

        /// The files to remove, in order.
        fileprivate var files: [(directory: OpenDirectory, name: String, reason: RemovalReason)] = []
        /// The directories of `files`, which must be synced after the removals.
        fileprivate var removalDirectories: [OpenDirectory] = []
        /// The directories that have new entries.
        private(set) var writtenDirectories: [OpenDirectory] = []
        /// Temporary names of former record files, to be reused.
        var newSpares: [String] = []

        mutating func addRemoval(_ directory: OpenDirectory, _ name: String, _ reason: RemovalReason) {
            files.append((directory, name, reason))
            if !removalDirectories.contains(where: { $0 === directory }) { removalDirectories.append(directory) }
        }

        mutating func markWritten(_ directory: OpenDirectory) {
            if !writtenDirectories.contains(where: { $0 === directory }) { writtenDirectories.append(directory) }
        }
    }

    /// Removes deleted records from the index, so that no reader looks for a file that is about to be deleted.
    func removeFromIndex(
        _ operation: StorageOperation, _ directories: FileDirectories, _ cleanup: inout PendingCleanup
    ) throws(StorageError) {
        switch operation {
        case .purge(let partition, let key):
            if let location = shards[Int(partition.rawValue)].state.withLock({ $0.index.remove(key) }) {
                cleanup.addRemoval(directories[location], FileName.name(of: key), .purge(partition, key, location))
            }
        case .metadata(let scope, let name, nil):
            cleanup.addRemoval(directories.metadata, FileDirectories.metadataFileName(scope, name), .metadata)
        default: break
        }
    }

    /// Removes the files in order, and makes the removals durable.
    /// - Throws: `.poisoned` if a failure leaves a `.superseded` file in place. Its key then has two files, and the
    ///   backend must be reopened to choose between them and complete the run. After any other failure, the keys whose
    ///   files were not removed are added back to the index, as if the batch had ended there, and the system's error is
    ///   thrown.
    func removeFiles(_ cleanup: PendingCleanup, _ directories: FileDirectories) throws(StorageError) {
        for (index, file) in cleanup.files.enumerated() {
            do throws(StorageError) {
                try directories.removeIfOwn(file.name, in: file.directory)
            } catch {
                for (_, _, reason) in cleanup.files[index...] {
                    switch reason {
                    case .superseded: throw FileBackend.partialBatchError(error)
                    case .purge(let partition, let key, let location):
                        shards[Int(partition.rawValue)].state.withLock { _ = $0.index.set(key, location) }
                    case .metadata: break
                    }
                }
                try directories.syncDirectories(cleanup.removalDirectories)
                throw error
            }
        }
        try directories.syncDirectories(cleanup.removalDirectories)
    }

    /// Removes a partition's records and metadata. First writes a durable marker file, so that opening the backend
    /// completes the wipe after a crash.
    func wipe(_ partition: PartitionID, _ directories: FileDirectories, _ writerState: inout FileWriterState)
        throws(StorageError)
    {
        let temporary = writerState.nextTemporaryName()
        let code = try directories.temporary.createFile(temporary).sync()
        guard code == 0 else { throw .poisonedBySync(code, path: directories.temporary.path) }
        try directories.temporary.move(
            temporary, to: directories.metadata, as: FileDirectories.wipeMarkerName(partition))
        try directories.syncDirectories([directories.metadata])
        try whileRenaming { () throws(StorageError) in try wipe(partition, directories) }
    }

    private func wipe(_ partition: PartitionID, _ directories: FileDirectories) throws(StorageError) {
        let before: FileShard.State = shards[Int(partition.rawValue)].state.withLock { shard in
            defer { (shard.index, shard.lacksRecords) = (KeyIndex(), false) }
            return shard
        }
        do throws(StorageError) {
            try directories.finishWipe(partition, before.index, verifying: before.lacksRecords)
        } catch {
            // The wipe marker remains, so reopening the backend repeats the wipe and would delete later writes too. The
            // backend therefore accepts no more writes.
            throw FileBackend.partialBatchError(error)
        }
    }

    private static func partialBatchError(_ error: StorageError) -> StorageError {
        if error.code == .poisoned { return error }
        return StorageError(
            .poisoned,
            """
            the batch was only partly applied because a file could not be removed (\(error.message)); restart \
            the node to complete it
            """, cause: error.cause, path: error.path)
    }
}
