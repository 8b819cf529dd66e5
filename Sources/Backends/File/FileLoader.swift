import KVProtocols

/// Recovers a data directory to a clean state and indexes its keys.
struct FileLoader {
    let directories: FileDirectories
    let partitions: Int
    /// The key index of each partition, by partition ID.
    private(set) var indexes: [KeyIndex]
    /// The number of directory entries that are not records: other files, links and subdirectories.
    private(set) var ignoredEntryCount = 0
    /// The files whose name is a hash of their key, but which lack the attribute that holds the key itself.
    private(set) var keylessFiles: Set<String> = []

    /// Opens the directory. O(number of keys), without opening their files.
    /// - Throws: `.unsupported`, `.readOnly`, `.full`, `.io`.
    init(_ path: String, partitions: Int) throws(StorageError) {
        directories = try FileDirectories(path)
        self.partitions = partitions
        indexes = [KeyIndex](repeating: KeyIndex(), count: partitions)
        try removeTemporaryFiles()
        try checkFileSystemFeatures()
        // A process may have renamed files and then died before syncing. The renames must be durable before the next
        // steps delete the replaced files.
        try sync()
        try buildIndexes()
        try AttributeCheck(directories: directories, indexes: indexes, keylessFiles: keylessFiles).runOnOpen()
        try finishWipes()
        try sync()
    }

    private func sync() throws(StorageError) {
        for directory in [directories.values, directories.tombstones, directories.metadata] {
            let code = directory.sync()
            guard code == 0 else { throw .system(code, "cannot sync the directory", path: directory.path) }
        }
    }

    private func removeTemporaryFiles() throws(StorageError) {
        var names: [String] = []
        _ = try directories.temporary.forEachFile { names.append($0) }
        for name in names { try directories.temporary.remove(name) }
    }

    private func checkFileSystemFeatures() throws(StorageError) {
        let name = "probe-\u{E9}"
        do throws(StorageError) {
            let file = try directories.temporary.createFile(name)
            try file.setAttribute(OpenFile.headerAttribute, [UInt8](repeating: 0, count: RecordHeader.length))
        } catch {
            do throws(StorageError) { try directories.temporary.remove(name) } catch {}
            // A directory that a node has used before has already passed this test, and must remain readable on a full
            // disk.
            if error.code == .full, try wasUsedByNode() { return }
            throw error
        }
        let comparesNamesExactly =
            !directories.temporary.exists("PROBE-\u{E9}") && !directories.temporary.exists("probe-e\u{301}")
        try directories.temporary.remove(name)
        guard comparesNamesExactly else {
            throw StorageError(
                .unsupported,
                """
                this file system ignores case or accents in file names, so keys would overwrite each other; use \
                a case-sensitive file system, or the sqlite or lmdb backend
                """,
                path: directories.values.path)
        }
    }

    /// Whether a node has already used this directory. A node stores metadata before it writes any key.
    private func wasUsedByNode() throws(StorageError) -> Bool {
        var count = 0
        _ = try directories.metadata.forEachFile { _ in count += 1 }
        if count > 0 { return true }
        return try directories.hasMarker()
    }

    private mutating func buildIndexes() throws(StorageError) {
        try forEachKey(.value) { index, key throws(StorageError) in _ = index.set(key, .value) }
        // If a key is in both directories, one of its files is removed, but only after the listing has finished.
        var duplicates: [Key] = []
        try forEachKey(.tombstone) { index, key throws(StorageError) in
            if index.set(key, .tombstone) == .value { duplicates.append(key) }
        }
        for key in duplicates {
            indexes[Int(key.partition(of: partitions).rawValue)].set(key, try keepNewerRecord(of: key))
        }
    }

    /// Calls `visit` with every key in a directory, and the `KeyIndex` of the key's partition. Counts the entries that
    /// are neither records nor hidden, including those that `forEachFile` skips, in `ignoredEntryCount`.
    private mutating func forEachKey(
        _ location: KeyIndex.Location, _ visit: (inout KeyIndex, Key) throws(StorageError) -> Void
    ) throws(StorageError) {
        var ignoredEntries = 0
        ignoredEntries += try directories[location].forEachFile { name throws(StorageError) in
            if name.utf8.first == UInt8(ascii: ".") { return }
            guard let key = try key(of: name, location) else { return ignoredEntries += 1 }
            try visit(&indexes[Int(key.partition(of: partitions).rawValue)], key)
        }
        ignoredEntryCount += ignoredEntries
    }

    private mutating func key(of name: String, _ location: KeyIndex.Location) throws(StorageError) -> Key? {
        guard FileName.isHashed(name) else { return FileName.key(of: name) }
        guard let file = try directories[location].openFile(name) else { return nil }
        guard let bytes = try file.attribute(OpenFile.keyAttribute, limit: Key.maximumLength) else {
            keylessFiles.insert(name)
            return nil
        }
        let key = Key(unchecked: bytes)
        return !bytes.isEmpty && FileName.name(of: key) == name ? key : nil
    }

    /// Keeps the newer of a key's two records, its value and its tombstone, and removes the other. Both exist if a
    /// crash occurred between renaming a record into one directory and removing its predecessor from the other. The
    /// batch was not acknowledged, so either record is valid, and the newer one is preferred.
    /// - Returns: the location of the record that was kept.
    private func keepNewerRecord(of key: Key) throws(StorageError) -> KeyIndex.Location {
        // A user's file can have the name of a deleted key.
        guard try !directories.isCorrupt(.value, key) else { return .tombstone }
        let value = try version(.value, key)
        let tombstone = try version(.tombstone, key)
        let location: KeyIndex.Location = (value ?? .zero) > (tombstone ?? .zero) ? .value : .tombstone
        try directories[location == .value ? .tombstone : .value].remove(FileName.name(of: key))
        return location
    }

    private func version(_ location: KeyIndex.Location, _ key: Key) throws(StorageError) -> Version? {
        do throws(StorageError) {
            return try directories.readHeader(location, key)?.version
        } catch  where error.code == .damaged {
            return nil
        }
    }

    /// Completes the wipes that a crash interrupted. Each left a marker file in the metadata directory.
    private mutating func finishWipes() throws(StorageError) {
        var partitionsToWipe: [PartitionID] = []
        _ = try directories.metadata.forEachFile { name in
            guard name.hasPrefix(FileDirectories.wipeMarkerPrefix),
                let number = UInt16(name.dropFirst(FileDirectories.wipeMarkerPrefix.count)), Int(number) < partitions
            else { return }
            partitionsToWipe.append(PartitionID(number))
        }
        for partition in partitionsToWipe {
            try directories.finishWipe(partition, indexes[Int(partition.rawValue)], verifying: true)
            indexes[Int(partition.rawValue)] = KeyIndex()
        }
    }
}

extension FileDirectories {
    /// Removes the files of the indexed keys and the partition's metadata, and then the wipe marker. Each step is
    /// durable before the next one starts.
    func finishWipe(_ partition: PartitionID, _ index: KeyIndex, verifying: Bool) throws(StorageError) {
        try removeRecords(in: index, verifying: verifying)
        var names: [String] = []
        _ = try metadata.forEachFile {
            if $0.hasPrefix(FileDirectories.metadataFilePrefix(partition)) { names.append($0) }
        }
        for name in names { try metadata.remove(name) }
        try syncDirectories([values, tombstones, metadata])
        try metadata.remove(FileDirectories.wipeMarkerName(partition))
        try syncDirectories([metadata])
    }

    /// Syncs the directories.
    /// - Throws: `.poisoned` if a directory can't be synced.
    func syncDirectories(_ directories: [OpenDirectory]) throws(StorageError) {
        for directory in directories {
            let code = directory.sync()
            guard code == 0 else { throw .poisonedBySync(code, path: directory.path) }
        }
    }
}

extension StorageError {
    /// The `.poisoned` error for a failed fsync.
    static func poisonedBySync(_ code: Int32, path: String) -> StorageError {
        let cause = StorageError.system(code, "", path: path).cause
        return StorageError(
            .poisoned,
            "fsync failed, so the batch may or may not be on disk; check the disk, then restart the node",
            cause: cause, path: path)
    }
}
