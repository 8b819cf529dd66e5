public import KVProtocols
import Synchronization

/// A node's data directory. It is opened by one process at a time, readable only by its owner, and has a marker file
/// that names the type of its backend.
///
/// The backend's files are directly inside it. The node's own files are in `.kv`: `lock` (held with `flock`, contains
/// the process ID), `backend` (the marker), `journal` and `ballast` (space reserved for a full disk). Directories named
/// `.kv-old-...` hold data that was moved aside.
public final class DataDirectory: Sendable {
    static let backendMarkerName = "backend"

    /// The directory's path. It is absolute and has no symbolic links if it was opened by `init(path:backendType:)`.
    public let path: String
    /// The type of the directory's backend when it was opened.
    public let backendType: String
    /// A random number chosen when the directory was created.
    public let identity: UInt64
    /// Whether the directory had no data and was initialized when it was opened.
    public let isNew: Bool
    /// The disk space that is reserved for use when the disk is full.
    public let ballast: Ballast
    let disk: any StorageDisk
    private let lock: any StorageLock
    private let cachedMarker: Mutex<DirectoryMarker>
    /// The lock that is held while the marker file is written. It is separate from `cachedMarker`, so that readers of
    /// `cachedMarker` never wait for the disk.
    private let markerWriteLock = Mutex(())

    /// Opens the directory, or creates it (mode 0700, with missing parents). The path may be or contain a symbolic
    /// link.
    ///
    /// Completes an interrupted `setAside`, regardless of the data's backend type. The directory is then empty; see
    /// `isBeingSetAside`.
    /// - Throws: `.invalid` if other users can access the directory; `.inUse` if a process has it open; `.foreign` if
    ///   it holds another backend's files or unknown files, was converted, or is the target of a conversion; `.damaged`
    ///   if its marker is missing or unreadable; `.full`, `.readOnly`, `.io`.
    public convenience init(path: String, backendType: String) throws(StorageError) {
        try self.init(
            path: DataDirectory.canonicalPath(of: path), backendType: backendType, disk: SystemDisk(),
            newIdentity: UInt64.random(in: 1...UInt64.max))
    }

    /// - Parameters:
    ///   - newIdentity: the identity for a directory without data. With `nil`, only a directory that a node has already
    ///     used can be opened: an empty directory is not initialized, and an interrupted `setAside` is not completed.
    ///   - reserveUnitBytes: the size of one ballast file, in bytes.
    init(
        path: String, backendType: String, disk: any StorageDisk, newIdentity: UInt64?,
        reserveUnitBytes: Int = Reserves.defaultUnitBytes
    ) throws(StorageError) {
        self.path = path
        self.backendType = backendType
        self.disk = disk
        ballast = Ballast(disk, directory: path, fileBytes: reserveUnitBytes)
        try DataDirectory.createDirectoryDurably(path, disk)
        try DataDirectory.checkPermissions(path, disk)
        let kvDirectory = "\(path)/.kv"
        // This check precedes any write, so that a directory with other files stays unchanged.
        try DataDirectory.requireMarkerOrEmpty(path, disk)
        try DataDirectory.createDirectoryDurably(kvDirectory, disk)
        lock = try ballast.retryingOnFullDisk { () throws(StorageError) in try disk.lock("\(kvDirectory)/lock") }
        let storedMarker: DirectoryMarker
        do throws(StorageError) {
            try DataDirectory.rejectConverted(path, disk)
            try DataDirectory.rejectConverting(path, disk)
            if newIdentity == nil { try DataDirectory.rejectPartlySetAside(path, disk) }
            try DataDirectory.finishSettingAside(path, disk)
            // This always syncs `kvDirectory`, which also makes the marker's directory entry durable if its writer
            // crashed before syncing.
            try DataDirectory.createDirectoryDurably("\(kvDirectory)/journal", disk)
            // The marker is read only after taking the lock, because the previous holder of the lock may have written
            // it.
            if try disk.entryNames(in: kvDirectory).contains(DataDirectory.backendMarkerName) {
                storedMarker = try DataDirectory.readMarker(
                    "\(kvDirectory)/\(DataDirectory.backendMarkerName)", expectedType: backendType, disk)
                isNew = false
            } else {
                try DataDirectory.requireNoJournal("\(kvDirectory)/journal", disk)
                guard let newIdentity else {
                    throw StorageError(.foreign, "the directory contains no node data", path: path)
                }
                storedMarker = DirectoryMarker(type: backendType, identity: newIdentity)
                isNew = true
                try DataDirectory.write(storedMarker, into: kvDirectory, disk)
            }
        } catch {
            lock.release()
            throw error
        }
        identity = storedMarker.identity
        cachedMarker = Mutex(storedMarker)
        if newIdentity != nil { ballast.detectEarlierShortage() }
    }

    deinit { release() }

    var journal: JournalDirectory { JournalDirectory(disk: disk, path: "\(path)/.kv/journal") }

    /// Whether the journal has any segments, which means that a node's storage has been opened in this directory.
    package func hasJournal() throws(StorageError) -> Bool {
        try journal.names().contains { SegmentHeader.number(of: $0) != nil }
    }

    var currentMarker: DirectoryMarker { cachedMarker.locked { $0 } }

    /// The cluster level that a binary must support to read the data.
    package var currentLevel: Int { currentMarker.level }

    /// Changes the marker. May be called from any thread. `write` must durably replace the file at the given path.
    func replaceMarker(
        _ change: (inout DirectoryMarker) -> Void, write: ([UInt8], _ path: String) throws(StorageError) -> Void
    ) throws(StorageError) {
        try markerWriteLock.locked { _ throws(StorageError) in
            var changed = currentMarker
            change(&changed)
            try write(Array(changed.text.utf8), "\(path)/.kv/\(DataDirectory.backendMarkerName)")
            cachedMarker.locked { [changed] in $0 = changed }
        }
    }

    /// Releases the lock, so that other processes can open the directory. Repeating the call is harmless.
    public func release() { lock.release() }

    /// Creates the directory if it is missing. Syncs its parent in either case, because the process that created the
    /// directory may not have made the directory entry durable.
    static func createDirectoryDurably(_ path: String, _ disk: any StorageDisk) throws(StorageError) {
        let parentPath = parentDirectory(of: path)
        switch try disk.makeDirectory(path) {
        case .created:
            try disk.syncDirectory(parentPath)
        case .alreadyExists:
            do {
                try disk.syncDirectory(parentPath)
            } catch  where error.code == .readOnly {
                // Ignore the error. A parent directory without read permission belongs to another user, who is
                // responsible for making the directory entry durable.
            }
        case .parentMissing:
            guard parentPath != path else { throw StorageError(.io, "cannot create the directory", path: path) }
            try createDirectoryDurably(parentPath, disk)
            try createDirectoryDurably(path, disk)
        }
    }

    static func checkPermissions(_ path: String, _ disk: any StorageDisk) throws(StorageError) {
        guard let bits = try disk.permissions(ofDirectory: path) else {
            throw StorageError(.invalid, "the data path is not a directory", path: path)
        }
        guard bits & 0o077 == 0 else {
            throw StorageError(
                .invalid,
                "the data directory is accessible to other users; use a subdirectory, or run: chmod 700 \(path)",
                path: path)
        }
    }

    /// Rejects a directory that has no marker and is not empty. The `file` backend stores each key as a file, and would
    /// mistake the existing files for keys.
    private static func requireMarkerOrEmpty(_ path: String, _ disk: any StorageDisk) throws(StorageError) {
        var names = try disk.entryNames(in: path)
        var remedy = "choose an empty directory"
        if names.contains(".kv") {
            let kvFileNames = try disk.entryNames(in: "\(path)/.kv")
            if [backendMarkerName, setAsideMarkerName, convertingFileName].contains(where: kvFileNames.contains) {
                return
            }
            names.removeAll(where: try keptEntries(in: path, disk).contains)
            if kvFileNames.contains("journal") {
                remedy =
                    "if it was one, its file .kv/\(backendMarkerName) is missing: restore it, or \(StorageError.rebuildAdvice)"
            }
        }
        guard let first = names.filter({ mayBelongToBackend($0) }).sorted().first else { return }
        throw StorageError(
            .foreign,
            "the directory is not a data directory and already contains '\(first)'; \(remedy)",
            path: path)
    }

    /// Rejects a journal without a marker. The marker is durable before the journal's first segment is created, so
    /// segments without a marker are the remains of a corrupt data directory.
    private static func requireNoJournal(_ path: String, _ disk: any StorageDisk) throws(StorageError) {
        guard try disk.entryNames(in: path).contains(where: { SegmentHeader.number(of: $0) != nil }) else { return }
        throw StorageError(
            .damaged,
            """
            the data directory has a journal, but its marker file is missing; \(StorageError.rebuildAdvice)
            """, path: path)
    }

    static func write(_ marker: DirectoryMarker, into kvDirectory: String, _ disk: any StorageDisk) throws(StorageError)
    {
        try writeText(marker.text, kvDirectory, backendMarkerName, disk)
    }

    /// Writes a small file atomically: after a crash it exists completely or not at all. Durable on return.
    static func writeText(
        _ text: String, _ directory: String, _ name: String, _ disk: any StorageDisk
    ) throws(StorageError) {
        try FileReplacement.write(Array(text.utf8), to: "\(directory)/\(name)", on: disk)
    }

    private static func readMarker(
        _ path: String, expectedType: String, _ disk: any StorageDisk
    ) throws(StorageError) -> DirectoryMarker {
        let marker = try readMarker(path, disk)
        guard marker.type == expectedType else {
            throw StorageError(
                .foreign,
                """
                the data directory belongs to the backend '\(marker.type)', but '\(expectedType)' is configured; set the \
                backend type to '\(marker.type)', run `kv backend convert`, or \(StorageError.rebuildAdvice)
                """, path: path)
        }
        return marker
    }

    static func readMarker(_ path: String, _ disk: any StorageDisk) throws(StorageError) -> DirectoryMarker {
        try DirectoryMarker(readText(path, disk), path: path)
    }

    static func readText(_ path: String, _ disk: any StorageDisk, limit: Int = 4096) throws(StorageError) -> String {
        let file = try disk.open(path)
        defer { file.close() }
        let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: min(max(file.length, 1), limit), alignment: 1)
        defer { buffer.deallocate() }
        let count = try file.read(at: 0, into: buffer)
        return String(decoding: buffer[..<count], as: UTF8.self)
    }
}
