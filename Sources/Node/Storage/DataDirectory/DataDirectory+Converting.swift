import KVProtocols

/// The files that mark the source and target directories during and after a conversion to another backend.
///
/// While the data is copied and verified, the target has the file `.kv/converting` instead of `.kv/backend` (its
/// `DirectoryMarker`), and cannot be opened. Afterwards, the source has the file `.kv/converted`, which keeps it from
/// being opened: both directories have the same identity, and only one may be used.
extension DataDirectory {
    static let convertingFileName = "converting"
    static let convertedFileName = "converted"

    static func rejectConverted(_ path: String, _ disk: any StorageDisk) throws(StorageError) {
        guard let targetPath = try conversionTarget(of: path, disk) else { return }
        throw StorageError(
            .foreign,
            "this data directory was converted to \(targetPath); use that directory and delete this one",
            path: path)
    }

    /// Returns the path of the directory to which the data was converted; `nil` if the data has not been converted, or
    /// `path` does not exist.
    static func conversionTarget(of path: String, _ disk: any StorageDisk) throws(StorageError) -> String? {
        guard try kvFileNames(in: path, disk).contains(convertedFileName) else { return nil }
        return try readText("\(path)/.kv/\(convertedFileName)", disk)
    }

    /// The names of the files in a directory's `.kv`; empty if the directory or its `.kv` does not exist.
    private static func kvFileNames(in path: String, _ disk: any StorageDisk) throws(StorageError) -> [String] {
        do {
            guard try disk.entryNames(in: path).contains(".kv") else { return [] }
            return try disk.entryNames(in: "\(path)/.kv")
        } catch  where ["ENOENT", "ENOTDIR"].contains(error.cause) {
            return []
        }
    }

    /// Rejects a directory that is the target of an unfinished conversion, because a node that started here would
    /// obstruct the conversion.
    static func rejectConverting(_ path: String, _ disk: any StorageDisk) throws(StorageError) {
        let kvFileNames = try disk.entryNames(in: "\(path)/.kv")
        guard kvFileNames.contains(convertingFileName), !kvFileNames.contains(backendMarkerName) else { return }
        throw StorageError(
            .foreign,
            """
            a conversion into this directory was interrupted; repeat the same `kv backend convert` command to \
            finish it
            """,
            path: path)
    }

    /// Creates the target directory of a conversion, or reuses it if the same conversion was interrupted there.
    /// - Parameter marker: identifies the source data and its state. An interrupted conversion with a different marker
    ///   is rejected.
    /// - Returns: the directory's lock, and whether an interrupted conversion was resumed.
    static func beginConversion(
        into path: String, marker: ConversionMarker, _ disk: any StorageDisk
    ) throws(StorageError) -> (lock: any StorageLock, isResumed: Bool) {
        try createDirectoryDurably(path, disk)
        try checkPermissions(path, disk)
        let kvDirectory = "\(path)/.kv"
        let names = try disk.entryNames(in: path)
        if let first = names.filter(mayBelongToBackend).sorted().first, !names.contains(".kv") {
            throw StorageError(
                .foreign, "the target directory already contains '\(first)'; choose an empty directory", path: path)
        }
        try createDirectoryDurably(kvDirectory, disk)
        let lock = try disk.lock("\(kvDirectory)/lock")
        let isResumed: Bool
        do throws(StorageError) {
            let kvFileNames = try disk.entryNames(in: kvDirectory)
            isResumed = kvFileNames.contains(convertingFileName)
            guard !kvFileNames.contains(setAsideMarkerName) else {
                throw StorageError(
                    .foreign,
                    "the target directory's previous data is still being moved aside; choose another directory",
                    path: path)
            }
            try createDirectoryDurably("\(kvDirectory)/journal", disk)
            guard !kvFileNames.contains(backendMarkerName) else {
                throw StorageError(
                    .foreign, "the target directory already contains a node's data; choose an empty directory",
                    path: path)
            }
            if isResumed {
                guard try readText("\(kvDirectory)/\(convertingFileName)", disk) == marker.text else {
                    throw StorageError(
                        .foreign,
                        """
                        the target directory contains an interrupted conversion of other data, or of an earlier \
                        state of this data; delete the target directory and convert again
                        """, path: path)
                }
            } else {
                guard !names.contains(where: mayBelongToBackend) else {
                    throw StorageError(
                        .foreign, "the target directory is not empty; choose another directory", path: path)
                }
                try writeText(marker.text, kvDirectory, convertingFileName, disk)
            }
        } catch {
            lock.release()
            throw error
        }
        return (lock, isResumed)
    }

    /// Abandons a conversion that has written nothing yet. If a backend has already created files in the directory,
    /// this does nothing, and only the same conversion can continue there. The caller must hold the directory's lock.
    static func abandonConversion(into path: String, _ disk: any StorageDisk) throws(StorageError) {
        guard try !disk.entryNames(in: path).contains(where: mayBelongToBackend) else { return }
        try disk.remove("\(path)/.kv/\(convertingFileName)")
        try disk.syncDirectory("\(path)/.kv")
    }

    /// Reads the directory's `.kv/converting` file. Returns `nil` if the file does not exist.
    static func conversionMarker(in path: String, _ disk: any StorageDisk) throws(StorageError) -> ConversionMarker? {
        let kvDirectory = "\(path)/.kv"
        guard try kvFileNames(in: path, disk).contains(convertingFileName) else { return nil }
        guard let marker = ConversionMarker(try readText("\(kvDirectory)/\(convertingFileName)", disk)) else {
            throw StorageError(
                .damaged, "the conversion's marker file is unreadable", path: "\(kvDirectory)/\(convertingFileName)")
        }
        return marker
    }

    /// Copies the journal. After a clean stop, the journal holds only the position from which the next entries are
    /// numbered.
    static func copyJournal(from source: String, to target: String, _ disk: any StorageDisk) throws(StorageError) {
        let (from, to) = ("\(source)/.kv/journal", "\(target)/.kv/journal")
        for name in try disk.entryNames(in: to) { try disk.remove("\(to)/\(name)") }
        for name in try disk.entryNames(in: from).sorted() where SegmentHeader.number(of: name) != nil {
            let file = try disk.open("\(from)/\(name)")
            defer { file.close() }
            let copy = try disk.create("\(to)/\(name)", length: file.length)
            defer { copy.close() }
            try copyContent(of: file, to: copy)
            try copy.sync()
        }
        try disk.syncDirectory(to)
    }

    private static func copyContent(
        of file: any StorageFile, to copy: any StorageFile
    ) throws(StorageError) {
        let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: 1 << 20, alignment: 4096)
        defer { buffer.deallocate() }
        var offset = 0
        while offset < file.length {
            let count = try file.read(at: offset, into: buffer)
            guard count > 0 else { return }
            let bytes = UnsafeRawBufferPointer(rebasing: buffer[..<count])
            // Skip blocks of zeros, such as the unused rest of a segment, because a new file is already filled with
            // zeros.
            if !bytes.allSatisfy({ $0 == 0 }) { try copy.write([bytes], at: offset) }
            offset += count
        }
    }

    /// Switches from the old directory to the new one. The old directory is made unopenable before the new directory
    /// can be opened. After an interruption between these steps, another call finishes the switch. The caller must hold
    /// the new directory's lock.
    static func finishConversion(
        from source: String, to target: String, type: String, identity: UInt64, level: Int, _ disk: any StorageDisk
    ) throws(StorageError) {
        // The source's `converted` file or the target's marker may exist from an interrupted call, which may not have
        // made it durable. In that case, the file's directory is synced.
        if try conversionTarget(of: source, disk) == nil {
            try writeText(target, "\(source)/.kv", convertedFileName, disk)
        } else {
            try disk.syncDirectory("\(source)/.kv")
        }
        if try disk.entryNames(in: "\(target)/.kv").contains(backendMarkerName) {
            try disk.syncDirectory("\(target)/.kv")
        } else {
            try write(DirectoryMarker(type: type, identity: identity, level: level), into: "\(target)/.kv", disk)
        }
        try disk.remove("\(target)/.kv/\(convertingFileName)")
        try disk.syncDirectory("\(target)/.kv")
    }
}
