package import KVProtocols

/// The two places of a backend's files while a running node rewrites them: the data directory itself, and
/// `.kv/staging`. The marker says which one holds the data, so replacing it is the only step that must be atomic.
/// Whatever the other place holds is a leftover.
extension DataFolder {
    static let stagingName = "staging"

    var stagingPath: String { "\(path)/.kv/\(Self.stagingName)" }

    /// The directory in which to open the backend.
    package var backendPath: String { currentMark.isStaged ? stagingPath : path }

    /// `backendPath` of a data directory that is not open, and may not exist.
    package static func backendPath(of path: String) throws(StorageError) -> String {
        let (path, disk) = (place(of: path), SystemDisk())
        guard try occupant(of: path, disk) != nil, try marker("\(path)/.kv/\(markerName)", disk).isStaged else {
            return path
        }
        return "\(path)/.kv/\(stagingName)"
    }

    /// Removes the files of an interrupted or replaced copy. No backend may be open in that place.
    ///
    /// The data directory can also contain a user's files. A store there is therefore deleted by its own backend, and
    /// anything else is moved to `.kv-old-files`.
    /// - Parameter open: opens the store in a directory, whatever its backend. It throws if there is none.
    package func removeLeftovers(open: (String) throws(StorageError) -> any StorageBackend) throws(StorageError) {
        guard currentMark.isStaged else { return try removeTree(stagingPath) }
        func entries() throws(StorageError) -> [String] { try disk.names(in: path).filter(Self.isContent) }
        func belongsToBackend(_ name: String) -> Bool { name.hasPrefix(".backend") }
        if try !entries().allSatisfy(belongsToBackend) {
            do {
                try open(path).destroy()
            } catch {
                // What remains is moved aside below, and the cluster's status reports it.
            }
        }
        let remaining = try entries()
        if remaining.allSatisfy(belongsToBackend) {
            for name in remaining { try removeTree("\(path)/\(name)") }
        } else {
            let aside = "\(path)/\(try Self.freeName(path, type: "files", disk))"
            try Self.makeDurable(aside, disk)
            // The backend's marker goes last: until then it stops another backend from adopting these files.
            for name in remaining.filter({ !belongsToBackend($0) }) + remaining.filter(belongsToBackend) {
                try disk.rename("\(path)/\(name)", to: "\(aside)/\(name)")
            }
            try disk.syncFolder(aside)
        }
        try disk.syncFolder(path)
    }

    /// The place that does not hold the data, created if necessary. Call `removeLeftovers` first.
    func sparePath() throws(StorageError) -> String {
        guard !currentMark.isStaged else { return path }
        try Self.makeDurable(stagingPath, disk)
        return stagingPath
    }

    /// Declares that the data is now in the spare place, in a backend of this type. Durable on return.
    /// - Throws: `.poisoned` if a later start may find either marker. After any other error nothing has changed.
    func switchPlace(toBackend type: String) throws(StorageError) {
        try replaceMark { mark in
            mark.type = type
            mark.isStaged.toggle()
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
