public import KVProtocols

/// Moves a data directory's content aside, into a subdirectory, when its node starts from scratch with another backend
/// or with a new identity. Nothing is deleted.
extension DataDirectory {
    /// The name of the set-aside marker: a file in `.kv` that exists while the content is being moved aside. It
    /// contains the name of the destination directory.
    static let setAsideMarkerName = "set-aside"
    /// The name of a file in `.kv` that lists the `ForeignEntries` that must not be moved. Their names are separated by
    /// slashes.
    private static let keptListName = "kept"
    static let setAsidePrefix = ".kv-old-"
    private static let maximumSetAsideDirectories = 1_000

    /// Returns the type of the backend whose data the directory holds; `nil` for an empty or missing directory.
    /// - Throws: `.damaged` or `.foreign` if the directory's marker file is invalid, `.io`.
    public static func storedBackendType(of path: String) throws(StorageError) -> String? {
        try storedBackendType(of: canonicalPath(of: path), SystemDisk())
    }

    /// Moves the directory's whole content, including its journal and identity, into a subdirectory `.kv-old-TYPE`, so
    /// that a node can start empty in the directory. The subdirectory is a complete data directory, which a node can
    /// open with the old backend type. Mount points and other nodes' directories are not moved.
    ///
    /// A crash leaves the directory unchanged or partly moved. If it is partly moved, `isBeingSetAside` returns `true`
    /// until the next `setAside` or `DataDirectory(path:backendType:)` has moved the rest. Costs one rename for each
    /// top-level entry. Durable on return.
    /// - Returns: the path of the subdirectory.
    /// - Throws: `.inUse` if a process has the directory open, `.foreign` if the directory holds no data or was
    ///   converted, `.readOnly`, `.full`, `.io`.
    @discardableResult
    public static func setAside(_ path: String) throws(StorageError) -> String {
        try setAside(path, files: .unknown)
    }

    /// Like `setAside(_:)`, but moves only the node's own files and the backend's `files`. All other entries stay in
    /// place.
    package static func setAside(_ path: String, files: BackendFiles) throws(StorageError) -> String {
        try setAside(canonicalPath(of: path), files: files, SystemDisk())
    }

    /// Locks a data directory that is about to be moved aside, and throws early if `setAside` would reject the
    /// directory. Release the lock before calling `setAside`, which repeats the checks.
    /// - Throws: `.inUse` if a process has the directory open, `.foreign` if the directory was converted, `.readOnly`,
    ///   `.io`.
    public static func exclusiveLock(_ path: String) throws(StorageError) -> DirectoryLock {
        let (path, disk) = (canonicalPath(of: path), SystemDisk())
        let lock = try disk.lock("\(path)/.kv/lock")
        do throws(StorageError) {
            try rejectConverted(path, disk)
        } catch {
            lock.release()
            throw error
        }
        return DirectoryLock(lock)
    }

    /// Whether a `setAside` of the directory was started and interrupted. Returns `false` for a missing directory. Does
    /// not take the directory's lock.
    ///
    /// Part of the data may already have been moved, so no node can continue with the data, even with the old backend
    /// type. The next `DataDirectory(path:backendType:)` moves the rest, regardless of the backend type, and opens an
    /// empty directory. If a node may start empty only when other nodes have the data, the caller must call this method
    /// first, even if `storedBackendType` returns the configured type or `nil`.
    /// - Throws: `.readOnly` or `.io` if the directory cannot be listed, so that the result is unknown.
    public static func isBeingSetAside(_ path: String) throws(StorageError) -> Bool {
        try isBeingSetAside(canonicalPath(of: path), SystemDisk())
    }

    static func isBeingSetAside(_ path: String, _ disk: any StorageDisk) throws(StorageError) -> Bool {
        do {
            guard try disk.entryNames(in: path).contains(".kv") else { return false }
            return try disk.entryNames(in: "\(path)/.kv").contains(setAsideMarkerName)
        } catch  where ["ENOENT", "ENOTDIR"].contains(error.cause) {
            return false
        }
    }

    static func storedBackendType(of path: String, _ disk: any StorageDisk) throws(StorageError) -> String? {
        let kvDirectory = "\(path)/.kv"
        do {
            guard try disk.entryNames(in: path).contains(".kv"),
                try disk.entryNames(in: kvDirectory).contains(backendMarkerName)
            else {
                return nil
            }
        } catch  where error.code == .io {
            // The directory is missing or unusable, so report that it holds no data. If the directory cannot be
            // created, the later attempt to open it reports the reason.
            return nil
        }
        return try readMarker("\(kvDirectory)/\(backendMarkerName)", disk).type
    }

    /// Throws if the directory's data is partly moved aside. Callers that need to read the data must check this.
    static func rejectPartlySetAside(_ path: String, _ disk: any StorageDisk) throws(StorageError) {
        guard try isBeingSetAside(path, disk) else { return }
        let destination = try setAsideDestination(path, disk)
        throw StorageError(
            .foreign,
            """
            moving this directory's data aside was interrupted; start the node once with its new backend to \
            finish the move, then use \(destination)
            """, path: path)
    }

    static func setAside(
        _ path: String, files: BackendFiles = .unknown, _ disk: any StorageDisk
    ) throws(StorageError) -> String {
        let kvDirectory = "\(path)/.kv"
        let lock = try disk.lock("\(kvDirectory)/lock")
        defer { lock.release() }
        // The data of a converted directory is in use elsewhere. If the old copy were moved aside, it could be opened
        // again, and one member would have two different histories.
        try rejectConverted(path, disk)
        if try !disk.entryNames(in: kvDirectory).contains(setAsideMarkerName) {
            guard let type = try storedBackendType(of: path, disk) else {
                throw StorageError(.foreign, "the directory contains no node data", path: path)
            }
            let foreign = try ForeignEntries.staying(in: path, backendFiles: files, disk)
            if try Set(foreign) != keptEntries(in: path, disk) {
                try writeText(foreign.joined(separator: "/"), kvDirectory, keptListName, disk)
            }
            try writeText(try unusedSetAsideName(path, type: type, disk), kvDirectory, setAsideMarkerName, disk)
        }
        let destination = try setAsideDestination(path, disk)
        try finishSettingAside(path, disk)
        return destination
    }

    /// The names of the entries that the latest `setAside` left in place. `.kv` must exist.
    static func keptEntries(in path: String, _ disk: any StorageDisk) throws(StorageError) -> Set<String> {
        guard try disk.entryNames(in: "\(path)/.kv").contains(keptListName) else { return [] }
        let text = try readText("\(path)/.kv/\(keptListName)", disk, limit: 64 << 20)
        return Set(text.utf8.split(separator: UInt8(ascii: "/")).map { String(decoding: $0, as: UTF8.self) })
    }

    /// Reads the path of the destination directory from the set-aside marker.
    private static func setAsideDestination(_ path: String, _ disk: any StorageDisk) throws(StorageError) -> String {
        let markerPath = "\(path)/.kv/\(setAsideMarkerName)"
        let name = try readText(markerPath, disk)
        guard name.hasPrefix(setAsidePrefix), !name.contains("/") else {
            throw StorageError(
                .damaged, "the marker file for the data being moved aside is unreadable", path: markerPath)
        }
        return "\(path)/\(name)"
    }

    /// Completes a `setAside` that has been started, by moving the remaining entries. The caller must hold the
    /// directory's lock.
    static func finishSettingAside(_ path: String, _ disk: any StorageDisk) throws(StorageError) {
        let kvDirectory = "\(path)/.kv"
        guard try disk.entryNames(in: kvDirectory).contains(setAsideMarkerName) else { return }
        let destination = try setAsideDestination(path, disk)
        if try disk.entryNames(in: kvDirectory).contains(convertingFileName) {
            // This directory was the target of a conversion that completed but did not remove its `converting` file. If
            // that file stayed, repeating the conversion would give the moved data's identity to the next node that
            // starts here.
            try disk.remove("\(kvDirectory)/\(convertingFileName)")
        }
        // Make the set-aside marker durable before moving anything. The process that wrote the marker may have been
        // interrupted before syncing it.
        try disk.syncDirectory(kvDirectory)
        try createDirectoryDurably(destination, disk)
        try createDirectoryDurably("\(destination)/.kv", disk)
        let kept = try keptEntries(in: path, disk)
        for entry in try disk.entryNames(in: path).sorted() where mayBelongToBackend(entry) && !kept.contains(entry) {
            try disk.rename("\(path)/\(entry)", to: "\(destination)/\(entry)")
        }
        // Move the directory's marker file last, because it identifies the backend that the remaining entries belong
        // to.
        let entries = ["journal", stagingName] + CorruptionMarker.fileNames + [backendMarkerName]
        for entry in entries where try disk.entryNames(in: kvDirectory).contains(entry) {
            for directory in [destination, path] { try disk.syncDirectory(directory) }
            try disk.rename("\(kvDirectory)/\(entry)", to: "\(destination)/.kv/\(entry)")
            for directory in ["\(destination)/.kv", kvDirectory] { try disk.syncDirectory(directory) }
        }
        try disk.remove("\(kvDirectory)/\(setAsideMarkerName)")
        try disk.syncDirectory(kvDirectory)
    }

    /// Returns the sorted paths of the subdirectories that hold data that was moved aside; empty if the disk cannot be
    /// read. If `known` is given, returns the paths in `known` that still exist, without listing the data directory.
    public func setAsideDirectories(among known: [String]? = nil) -> [String] {
        if let known { return known.filter(exists) }
        do throws(StorageError) {
            let names = try disk.entryNames(in: path).filter { $0.hasPrefix(Self.setAsidePrefix) }
            return names.map { "\(path)/\($0)" }.sorted()
        } catch {
            return []
        }
    }

    private func exists(_ directory: String) -> Bool {
        do throws(StorageError) { return try disk.permissions(ofDirectory: directory) != nil } catch { return false }
    }

    /// Whether an entry of a data directory may belong to the backend.
    static func mayBelongToBackend(_ name: String) -> Bool {
        ![".kv", "lost+found", BackendFiles.displacedDirectoryName].contains(name) && !name.hasPrefix(setAsidePrefix)
    }

    static func unusedSetAsideName(
        _ path: String, type: String, _ disk: any StorageDisk
    ) throws(StorageError) -> String {
        let names = try disk.entryNames(in: path)
        // A backend type consists of `a-z0-9_`, so it is safe in a file name. Every plugin has the type `plugin`.
        let baseName = setAsidePrefix + type
        for number in 1...maximumSetAsideDirectories {
            let name = number == 1 ? baseName : "\(baseName)-\(number)"
            if !names.contains(name) { return name }
        }
        throw StorageError(
            .invalid,
            "the data directory contains too many .kv-old directories; delete those that are no longer needed",
            path: path)
    }
}

/// The lock on a data directory that has not been opened. The lock is held until `release` is called, or this object is
/// deinitialized.
public final class DirectoryLock: Sendable {
    private let lock: any StorageLock

    init(_ lock: any StorageLock) { self.lock = lock }

    deinit { release() }

    /// Releases the lock, so that any process, including this one, can open the directory. Repeating the call is
    /// harmless.
    public func release() { lock.release() }
}
