import KVProtocols

/// The two locations of a backend's files while a running node converts or compacts its backend: the data directory
/// itself, and `.kv/staging`. The node copies the data twice. The first copy takes the data to `.kv/staging`, and the
/// second copy takes it back.
///
/// The directory's marker file records which location holds the data, so replacing the marker is the only step that
/// must be atomic. Any backend files in the other location are leftovers.
///
/// If the new backend's options fix the store's location, as for a table on a database server, the second copy would
/// have the same store as its source and its target. It is then skipped, and the backend's files stay in `.kv/staging`.
extension DataDirectory {
    static let stagingName = "staging"
    /// The name of an empty file in the staging directory, whose presence means that the data stays there.
    private static let skipSecondCopyFileName = ".kv-final"

    /// A store that no longer holds the data, or never did.
    package struct Leftover {
        /// The files to delete if the store cannot be opened.
        var files: BackendFiles
        var open: () throws(StorageError) -> any StorageBackend

        package init(files: BackendFiles, open: @escaping () throws(StorageError) -> any StorageBackend) {
            self.files = files
            self.open = open
        }
    }

    var stagingPath: String { "\(path)/.kv/\(Self.stagingName)" }
    /// The directory in which the second copy is written. The copy moves to the data directory once it has all records.
    var secondCopyPath: String { "\(path)/.kv/returning" }

    /// Whether the data is in the staging directory, and has yet to be copied back.
    package var awaitsSecondCopy: Bool {
        // If the directory cannot be listed, the result is `true`, and the second copy then reports the error.
        currentMarker.isStaged && (try? disk.entryNames(in: stagingPath))?.contains(Self.skipSecondCopyFileName) != true
    }

    /// Records that the data stays in the staging directory. Durable on return.
    func skipSecondCopy() throws(StorageError) {
        try Self.writeText("", stagingPath, Self.skipSecondCopyFileName, disk)
    }

    /// The directory in which to open the backend.
    package var backendPath: String { currentMarker.isStaged ? stagingPath : path }

    /// Returns the `backendPath` of a data directory that is not open and may not exist.
    package static func backendPath(of path: String) throws(StorageError) -> String {
        let (path, disk) = (canonicalPath(of: path), SystemDisk())
        guard try storedBackendType(of: path, disk) != nil,
            try readMarker("\(path)/.kv/\(backendMarkerName)", disk).isStaged
        else {
            return path
        }
        return "\(path)/.kv/\(stagingName)"
    }

    /// Removes the files of an interrupted or replaced copy. No backend may be open in the copy's location.
    ///
    /// The data directory can also contain a user's files, so a store there is deleted by its own backend or, if that
    /// fails, by the names or headers of its files.
    /// - Parameter find: describes the store in a directory; `nil` if there is none.
    /// - Throws: `.foreign` if the leftover store could not be deleted. The live data is never affected.
    package func removeLeftovers(find: (String) throws(StorageError) -> Leftover?) throws(StorageError) {
        try removeTree(secondCopyPath)
        guard currentMarker.isStaged else { return try removeTree(stagingPath) }
        func isBackendMarker(_ name: String) -> Bool { name.hasPrefix(".backend") }
        if try disk.entryNames(in: path).contains(where: { Self.mayBelongToBackend($0) && !isBackendMarker($0) }),
            let leftover = try find(path)
        {
            try remove(leftover)
            try disk.syncDirectory(path)
        }
        // The backend's marker files (`.backend*`) are removed last, because they stop another backend from adopting
        // the remaining files.
        for name in try disk.entryNames(in: path).filter(isBackendMarker) { try removeTree("\(path)/\(name)") }
        try disk.syncDirectory(path)
    }

    private func remove(_ leftover: Leftover) throws(StorageError) {
        do throws(StorageError) {
            let store: any StorageBackend = try leftover.open()
            do throws(StorageError) {
                // Check the ownership first, because the backend's options may now refer to another node's store.
                try StoreOwnership(of: store, partitions: 0).check(for: identity, adoptsData: true)
            } catch {
                try store.close()
                throw error
            }
            try store.destroy()
        } catch {
            guard !leftover.files.isUnknown else {
                throw StorageError(
                    .foreign,
                    """
                    cannot delete the previous backend's files; delete them and .backend-type yourself, but keep .kv, \
                    which holds the data
                    """, cause: error.description, path: path)
            }
            try removeFiles(leftover.files)
        }
    }

    private func removeFiles(_ files: BackendFiles) throws(StorageError) {
        let kept = Set(try ForeignEntries(in: path, backendFiles: files, disk).unprovenPaths())
        let names: [String] = try disk.entryNames(in: path)
        for name in names where try files.includes(name, in: path) && !kept.contains(name) {
            guard kept.contains(where: { $0.hasPrefix("\(name)/") }) else {
                try removeTree("\(path)/\(name)")
                continue
            }
            for child in try disk.entryNames(in: "\(path)/\(name)") where !kept.contains("\(name)/\(child)") {
                try removeTree("\(path)/\(name)/\(child)")
            }
            // The next copy may need the directory's name.
            var number = 1
            while names.contains("\(name)-other-files-\(number)") { number += 1 }
            try disk.rename("\(path)/\(name)", to: "\(path)/\(name)-other-files-\(number)")
        }
    }

    /// Creates the directory in which the next copy is written. Call `removeLeftovers` first.
    func createCopyDirectory() throws(StorageError) -> String {
        let copy = currentMarker.isStaged ? secondCopyPath : stagingPath
        try Self.createDirectoryDurably(copy, disk)
        return copy
    }

    /// Checks that the file names of the copy in `copyPath` do not conflict with a user's entries in the data
    /// directory.
    /// - Parameters:
    ///   - files: the files of the copy's backend.
    ///   - current: the files of the backend that is in use.
    func requireNoNameConflicts(
        forCopyIn copyPath: String, of files: BackendFiles, replacing current: BackendFiles
    ) throws(StorageError) {
        try ForeignEntries(in: path, backendFiles: currentMarker.isStaged ? .named([]) : current, disk)
            .requireNoNameConflicts(for: files, created: disk.entryNames(in: copyPath))
    }

    /// Moves a complete and closed copy to the location that does not hold the live data. A first copy is already
    /// there, in the staging directory. A second copy moves to the data directory only when it is complete, so that
    /// other tools never find a partial database there.
    /// - Returns: the path of that location, and the names of the entries in it that are not the copy's.
    func moveCopyToUnusedLocation(_ files: BackendFiles) throws(StorageError) -> (path: String, foreignNames: [String])
    {
        guard currentMarker.isStaged else { return (stagingPath, []) }
        let foreign = try ForeignEntries(in: path, backendFiles: .named([]), disk)
        let names = try disk.entryNames(in: secondCopyPath)
        try foreign.requireNoNameConflicts(for: files, created: names)
        // The backend's marker files (`.backend*`) are moved first, because they identify the other files as leftovers
        // after a crash.
        for group in [names.filter { $0.hasPrefix(".backend") }, names.filter { !$0.hasPrefix(".backend") }] {
            for name in group { try disk.rename("\(secondCopyPath)/\(name)", to: "\(path)/\(name)") }
            try disk.syncDirectory(path)
        }
        try disk.syncDirectory(secondCopyPath)
        return (path, foreign.names)
    }

    /// Records that the data is now in the other location, in a backend of this type. Durable on return.
    /// - Throws: `.poisoned` if the next start may find either the old or the new marker. After any other error,
    ///   nothing has changed.
    func switchLocation(toBackend type: String) throws(StorageError) {
        try replaceMarker { marker in
            marker.type = type
            marker.isStaged.toggle()
        } write: { bytes, path throws(StorageError) in
            let replacement = try FileReplacement(path, length: bytes.count, on: disk)
            do throws(StorageError) {
                try replacement.append(bytes)
            } catch {
                replacement.abandon()
                throw error
            }
            do throws(StorageError) {
                try replacement.commit()
            } catch {
                throw StorageError(
                    .poisoned, "cannot record the backend change; check the disk, then restart the node",
                    cause: error.description, path: path)
            }
        }
    }
}
