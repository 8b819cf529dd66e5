import KVProtocols

/// The file backend's directories, and the functions that read their files.
///
/// This is a class, so that a reader keeps all directories open with one reference.
final class FileDirectories: Sendable {
    /// The maximum length of a value, in bytes.
    static let maximumValueLength = 64 << 20
    static let hiddenDirectoryNames = [".backend-tombstones", ".backend-metadata", ".backend-temporary"]

    /// The data directory itself: one file per live key.
    let values: OpenDirectory
    /// One empty file per deleted key.
    let tombstones: OpenDirectory
    /// One file per metadata value. Each file holds a CRC-32C of the file name and the value, followed by the value.
    let metadata: OpenDirectory
    /// The directory for files that are incomplete or not synced yet.
    let temporary: OpenDirectory
    /// Whether the hidden directories had to be created when the backend was opened. If so, the backend has never used
    /// the data directory before, and no file already in it is a record.
    let isNew: Bool

    init(_ path: String) throws(StorageError) {
        values = try OpenDirectory(opening: path)
        isNew = !values.exists(FileDirectories.hiddenDirectoryNames[0])
        tombstones = try OpenDirectory(FileDirectories.hiddenDirectoryNames[0], in: values)
        metadata = try OpenDirectory(FileDirectories.hiddenDirectoryNames[1], in: values)
        temporary = try OpenDirectory(FileDirectories.hiddenDirectoryNames[2], in: values)
    }

    /// Creates a second object for the same open directories. It has a separate reference count, so that threads don't
    /// contend for one counter.
    init(sharing other: FileDirectories) {
        values = other.values
        tombstones = other.tombstones
        metadata = other.metadata
        temporary = other.temporary
        isNew = other.isNew
    }

    subscript(location: KeyIndex.Location) -> OpenDirectory {
        switch location {
        case .value: values
        case .tombstone: tombstones
        }
    }

    /// - Throws: `.damaged` if one of the hidden directories was deleted.
    func requireHiddenDirectories() throws(StorageError) {
        guard let name = FileDirectories.hiddenDirectoryNames.first(where: values.isMissing) else { return }
        throw StorageError(
            .damaged,
            "writes are rejected because a directory of the backend was deleted while in use; if there is no other "
                + "replica, save a snapshot before stopping the node", path: "\(values.path)/\(name)")
    }

    func hasMarker() throws(StorageError) -> Bool { try KeyFileAttribute.marker.isSet(on: tombstones.path) == true }

    // MARK: Users' files

    /// Removes a file. One that may be a user's is renamed instead, so that it is not indexed again.
    func removeIfOwn(_ name: String, in directory: OpenDirectory) throws(StorageError) {
        if directory === values, try values.hasHeader(name) == false { return try renameInPlace(name) }
        try directory.remove(name)
    }

    /// - Parameter verifying: leaves the files that fail verification in place. Unless the digest has confirmed the
    ///   index, they may be a user's copies of records.
    func removeRecords(in index: KeyIndex, verifying: Bool) throws(StorageError) {
        for key in index.page(after: nil, prefix: [], limit: .max).keys {
            guard let location = index.location(of: key) else { continue }
            if verifying, location == .value, try isCorrupt(location, key) { continue }
            try removeIfOwn(FileName.name(of: key), in: self[location])
        }
    }

    /// Frees a name for a key, by moving the entry into the first numbered subdirectory of `.kv-foreign` that has no
    /// such name. Durable on return.
    func displace(_ name: String) throws(StorageError) {
        let parent = try OpenDirectory(BackendFiles.displacedDirectoryName, in: values)
        var number: Int = 1
        while parent.exists("\(number)/\(name)") { number += 1 }
        let target = try OpenDirectory("\(number)", in: parent)
        try syncDirectories([parent, values])
        do throws(StorageError) {
            try values.move(name, to: target, as: name)
        } catch {
            try renameInPlace(name)
        }
        try syncDirectories([target, values])
    }

    /// Gives an entry a name that no key has. That needs no new directory on a full disk, and works for another user's
    /// directory, which cannot change its parent.
    private func renameInPlace(_ name: String) throws(StorageError) {
        let shortName = String(String.UnicodeScalarView(name.unicodeScalars.prefix(50)))
        var number: Int = 1
        while values.exists("\(shortName)%moved-\(number)") { number += 1 }
        do throws(StorageError) {
            try values.move(name, to: values, as: "\(shortName)%moved-\(number)")
        } catch  where error.code != .full {
            throw StorageError(
                .readOnly, "a key needs this name, but the entry cannot be renamed; unmount it, or move it elsewhere",
                cause: error.cause, path: "\(values.path)/\(name)")
        }
    }

    // MARK: Records

    /// Whether the key's file exists and fails verification.
    func isCorrupt(_ location: KeyIndex.Location, _ key: Key) throws(StorageError) -> Bool {
        do throws(StorageError) {
            _ = try readRecord(location, key)
            return false
        } catch  where error.code == .damaged || error.code == .io {
            // An unreadable block does not show that the file is a user's.
            return error.code == .damaged
        }
    }

    /// The header of a key's record; `nil` if the file is missing.
    /// - Throws: `.damaged` if the file has no header, or the header doesn't match the file.
    func readHeader(_ location: KeyIndex.Location, _ key: Key) throws(StorageError) -> RecordHeader? {
        try withFile(location, key) { file throws(StorageError) in
            let header = try FileDirectories.readHeader(of: file, location)
            guard header.valueLength == (try file.length()) else { throw FileDirectories.corruptionError("") }
            return header
        }
    }

    /// The verified record of a key; `nil` when the file is missing.
    func readRecord(_ location: KeyIndex.Location, _ key: Key) throws(StorageError) -> Record? {
        try withFile(location, key) { file throws(StorageError) in try Self.readRecord(from: file, location, key) }
    }

    /// - Throws: `.damaged` if the file does not hold a record of this key.
    static func readRecord(from file: borrowing OpenFile, _ location: KeyIndex.Location, _ key: Key)
        throws(StorageError) -> Record
    {
        let header = try readHeader(of: file, location)
        // A corrupt length must not cause an allocation of gigabytes.
        guard header.valueLength <= maximumValueLength else { throw corruptionError("") }
        // Reads one byte more than expected, to detect a longer file without querying its length.
        guard let value = try file.read(header.valueLength, bufferSize: header.valueLength + 1) else {
            throw corruptionError("")
        }
        let record = header.record(value: value)
        guard record.isIntact(for: key) else { throw corruptionError("") }
        return record
    }

    /// Runs `body` with a key's open file, and adds the file's path to its errors; `nil` when there is no file.
    @inline(__always)
    private func withFile<Result>(
        _ location: KeyIndex.Location, _ key: Key, _ body: (borrowing OpenFile) throws(StorageError) -> Result
    ) throws(StorageError) -> Result? {
        let directory = self[location]
        return try FileName.withName(of: key) { name throws(StorageError) in
            do throws(StorageError) {
                guard let file = try directory.openFile(name) else { return nil }
                return try body(file)
            } catch {
                var error = error
                // Another user's file is no different from any other file without a header.
                if error.code == .readOnly, try directory.hasHeader(String(cString: name)) == false {
                    error = FileDirectories.corruptionError("")
                }
                error.path = "\(directory.path)/\(String(cString: name))"
                throw error
            }
        }
    }

    /// Reads the header from the extended attribute. Only regular files can have that attribute, so anything else at a
    /// record's path counts as corruption.
    private static func readHeader(of file: borrowing OpenFile, _ location: KeyIndex.Location) throws(StorageError)
        -> RecordHeader
    {
        guard let header = try file.header(), header.isTombstone == (location == .tombstone) else {
            throw corruptionError("")
        }
        return header
    }

    /// The error for a corrupt file. Code that runs inside `withFile` passes an empty path, which `withFile` fills in.
    static func corruptionError(_ path: String) -> StorageError {
        StorageError(
            .damaged,
            """
            the file fails verification against its attribute \(OpenFile.headerAttribute): it was modified, \
            replaced or corrupted, and must be repaired from another replica
            """, path: path)
    }

    // MARK: Metadata

    static func metadataFileName(_ scope: MetadataScope, _ name: String) -> String {
        switch scope {
        case .node: "node.\(name)"
        case .partition(let partition): metadataFilePrefix(partition) + name
        }
    }

    static func metadataFilePrefix(_ partition: PartitionID) -> String { "partition.\(partition.rawValue)." }

    /// The name of the file that marks a wipe in progress. The next process that opens the backend completes the wipe.
    static func wipeMarkerName(_ partition: PartitionID) -> String { "\(wipeMarkerPrefix)\(partition.rawValue)" }
    static let wipeMarkerPrefix = "wiping."

    static func metadataFileContent(_ name: String, _ value: [UInt8]) -> [UInt8] {
        let checksum = CRC32C.checksum(Array(name.utf8) + value)
        return (0..<4).map { UInt8(truncatingIfNeeded: checksum >> UInt32($0 * 8)) } + value
    }

    /// Reads and verifies the metadata file `name`, and returns its value, or `nil` if the file is missing.
    func metadataValue(_ name: String) throws(StorageError) -> [UInt8]? {
        guard let file = try metadata.openFile(name) else { return nil }
        let length = try file.length()
        let path = "\(metadata.path)/\(name)"
        guard length <= MetadataScope.maximumValueLength + 4, let content = try file.read(length, bufferSize: length)
        else {
            throw FileDirectories.corruptionError(path)
        }
        let value = Array(content.dropFirst(4))
        guard content == FileDirectories.metadataFileContent(name, value) else {
            throw StorageError(
                .damaged,
                """
                the file fails verification; restore the data directory, or \(StorageError.rebuildAdvice)
                """, path: path)
        }
        return value
    }
}
