public import KVProtocols

/// Moves a data directory's content aside when its node starts from scratch, with another backend or as a new member.
/// Nothing is deleted.
extension DataDirectory {
    /// A file in `.kv` that exists while the content is being moved aside. It holds the name of the target directory.
    static let asideName = "set-aside"
    /// A file in `.kv` with the names of the `ForeignEntries` that stay in the directory, separated by slashes.
    private static let keptName = "kept"
    static let oldPrefix = ".kv-old-"
    private static let maximumOldDirectories = 1_000

    /// The type of the backend whose data the directory holds; `nil` for an empty or missing directory.
    /// - Throws: `.damaged` or `.foreign` if its marker is invalid, `.io`.
    public static func occupant(of path: String) throws(StorageError) -> String? {
        try occupant(of: place(of: path), SystemDisk())
    }

    /// Moves the directory's whole content, including its journal and identity, into a subdirectory `.kv-old-TYPE`, so
    /// that a node can start there empty. The subdirectory is a complete data directory, which a node can open with the
    /// old backend type. Mount points and other nodes' directories are not moved.
    ///
    /// A crash leaves the directory unchanged or partly moved. The next `setAside` or
    /// `DataDirectory(path:backendType:)` then moves the rest, and `isBeingSetAside` returns `true` until that is done.
    /// Costs one rename for each top-level entry. Durable on return.
    /// - Returns: the path to which everything was moved.
    /// - Throws: `.inUse` if a process has the directory open, `.foreign` if it holds no data or was converted,
    ///   `.readOnly`, `.full`, `.io`.
    @discardableResult
    public static func setAside(_ path: String) throws(StorageError) -> String {
        try setAside(path, files: .unknown)
    }

    /// Like `setAside(_:)`, but of the directory's other entries it moves only `files`.
    package static func setAside(_ path: String, files: BackendFiles) throws(StorageError) -> String {
        try setAside(place(of: path), files: files, SystemDisk())
    }

    /// Locks a directory with data before `setAside`, and reports early if `setAside` would reject it. Release the lock
    /// before calling `setAside`, which checks again.
    /// - Throws: `.inUse` if a process has the directory open, `.foreign` if it was converted, `.readOnly`, `.io`.
    public static func claim(_ path: String) throws(StorageError) -> DirectoryClaim {
        let (path, disk) = (place(of: path), SystemDisk())
        let lock = try disk.lock("\(path)/.kv/lock")
        do throws(StorageError) {
            try rejectConverted(path, disk)
        } catch {
            lock.release()
            throw error
        }
        return DirectoryClaim(lock)
    }

    /// Whether a `setAside` of the directory was started and interrupted. `false` for a missing directory.
    ///
    /// Part of the data may have been moved, so no node can continue with it, even with the old backend type. The next
    /// `DataDirectory(path:backendType:)` moves the rest regardless of its type, and starts empty. A caller that may
    /// start empty only if other nodes have the data must check this first, even if `occupant` is the configured type
    /// or `nil`. Does not take the directory's lock.
    /// - Throws: `.readOnly` or `.io` if the directory cannot be listed, so that the result is unknown.
    public static func isBeingSetAside(_ path: String) throws(StorageError) -> Bool {
        try isBeingSetAside(place(of: path), SystemDisk())
    }

    static func isBeingSetAside(_ path: String, _ disk: any StorageDisk) throws(StorageError) -> Bool {
        do {
            guard try disk.names(in: path).contains(".kv") else { return false }
            return try disk.names(in: "\(path)/.kv").contains(asideName)
        } catch  where ["ENOENT", "ENOTDIR"].contains(error.cause) {
            return false
        }
    }

    static func occupant(of path: String, _ disk: any StorageDisk) throws(StorageError) -> String? {
        let hidden = "\(path)/.kv"
        do {
            guard try disk.names(in: path).contains(".kv"), try disk.names(in: hidden).contains(markerName) else {
                return nil
            }
        } catch  where error.code == .io {
            // The directory is missing or unusable. If it cannot be created either, opening it reports the reason.
            return nil
        }
        return try marker("\(hidden)/\(markerName)", disk).type
    }

    /// Rejects a directory whose data is partly moved aside, for callers that read it.
    static func rejectHalfSetAside(_ path: String, _ disk: any StorageDisk) throws(StorageError) {
        guard try isBeingSetAside(path, disk) else { return }
        let old = try asidePath(path, disk)
        throw StorageError(
            .foreign,
            """
            moving this directory's data aside was interrupted; start the node once with its new backend to \
            finish the move, then use \(old)
            """, path: path)
    }

    static func setAside(
        _ path: String, files: BackendFiles = .unknown, _ disk: any StorageDisk
    ) throws(StorageError) -> String {
        let hidden = "\(path)/.kv"
        let lock = try disk.lock("\(hidden)/lock")
        defer { lock.release() }
        // The data of a converted directory is in use elsewhere. If it were moved aside, it could be opened again, and
        // one member would have two different histories.
        try rejectConverted(path, disk)
        if try !disk.names(in: hidden).contains(asideName) {
            guard let type = try occupant(of: path, disk) else {
                throw StorageError(.foreign, "the directory contains no node data", path: path)
            }
            let foreign = try ForeignEntries(in: path, besides: files, disk).names
            if try Set(foreign) != keptEntries(in: path, disk) {
                try writeText(foreign.joined(separator: "/"), hidden, keptName, disk)
            }
            try writeText(try freeName(path, type: type, disk), hidden, asideName, disk)
        }
        let old = try asidePath(path, disk)
        try finishSettingAside(path, disk)
        return old
    }

    /// The entries that the latest `setAside` has left in the directory. `.kv` must exist.
    static func keptEntries(in path: String, _ disk: any StorageDisk) throws(StorageError) -> Set<String> {
        guard try disk.names(in: "\(path)/.kv").contains(keptName) else { return [] }
        let text = try readText("\(path)/.kv/\(keptName)", disk, limit: 64 << 20)
        return Set(text.utf8.split(separator: UInt8(ascii: "/")).map { String(decoding: $0, as: UTF8.self) })
    }

    /// The target directory that the note names.
    private static func asidePath(_ path: String, _ disk: any StorageDisk) throws(StorageError) -> String {
        let note = "\(path)/.kv/\(asideName)"
        let name = try readText(note, disk)
        guard name.hasPrefix(oldPrefix), !name.contains("/") else {
            throw StorageError(.damaged, "the marker file for the data being moved aside is unreadable", path: note)
        }
        return "\(path)/\(name)"
    }

    /// Moves any remaining entries. The caller holds the directory's lock.
    static func finishSettingAside(_ path: String, _ disk: any StorageDisk) throws(StorageError) {
        let hidden = "\(path)/.kv"
        guard try disk.names(in: hidden).contains(asideName) else { return }
        let old = try asidePath(path, disk)
        if try disk.names(in: hidden).contains(convertingName) {
            // The conversion that created this data is complete, except for removing its note. If the note stayed,
            // repeating the conversion would give the data's identity to the next node that starts here.
            try disk.remove("\(hidden)/\(convertingName)")
        }
        // The note may not be durable yet if its writer was interrupted, and nothing may be moved before it is.
        try disk.syncDirectory(hidden)
        try makeDurable(old, disk)
        try makeDurable("\(old)/.kv", disk)
        let kept = try keptEntries(in: path, disk)
        for entry in try disk.names(in: path).sorted() where isContent(entry) && !kept.contains(entry) {
            try disk.rename("\(path)/\(entry)", to: "\(old)/\(entry)")
        }
        // The marker moves last: without it the remaining entries would have no known owner.
        let entries = ["journal", stagingName] + CorruptionMarker.fileNames + [markerName]
        for entry in entries where try disk.names(in: hidden).contains(entry) {
            for directory in [old, path] { try disk.syncDirectory(directory) }
            try disk.rename("\(hidden)/\(entry)", to: "\(old)/.kv/\(entry)")
            for directory in ["\(old)/.kv", hidden] { try disk.syncDirectory(directory) }
        }
        try disk.remove("\(hidden)/\(asideName)")
        try disk.syncDirectory(hidden)
    }

    /// The subdirectories with data that was moved aside, in order. If `known` is given, returns those of its
    /// directories that still exist; otherwise the whole data directory is listed. Empty if the disk cannot be read.
    public func keptAside(of known: [String]? = nil) -> [String] {
        if let known { return known.filter(isThere) }
        do throws(StorageError) {
            let names = try disk.names(in: path).filter { $0.hasPrefix(Self.oldPrefix) }
            return names.map { "\(path)/\($0)" }.sorted()
        } catch {
            return []
        }
    }

    private func isThere(_ directory: String) -> Bool {
        do throws(StorageError) { return try disk.permissions(ofDirectory: directory) != nil } catch { return false }
    }

    /// Whether an entry of a data directory belongs to its backend.
    static func isContent(_ name: String) -> Bool {
        name != ".kv" && name != "lost+found" && !name.hasPrefix(oldPrefix)
    }

    static func freeName(
        _ path: String, type: String, _ disk: any StorageDisk
    ) throws(StorageError) -> String {
        let names = try disk.names(in: path)
        // A type consists of `a-z0-9_`. Every plugin has the type `plugin`.
        let first = oldPrefix + type
        for number in 1...maximumOldDirectories {
            let name = number == 1 ? first : "\(first)-\(number)"
            if !names.contains(name) { return name }
        }
        throw StorageError(
            .invalid,
            "the data directory contains too many .kv-old directories; delete those that are no longer needed",
            path: path)
    }
}

/// The lock on a data directory that has not been opened. It is held until it is released, or its last reference is
/// gone.
public final class DirectoryClaim: Sendable {
    private let lock: any StorageLock

    init(_ lock: any StorageLock) { self.lock = lock }

    deinit { release() }

    /// Lets other processes, and this one, open the directory. Repeating the call is harmless.
    public func release() { lock.release() }
}
