import KVProtocols

/// The directory in which the journal keeps its segments.
struct JournalDirectory: Sendable {
    let disk: any StorageDisk
    let path: String

    func names() throws(StorageError) -> [String] { try disk.entryNames(in: path) }

    func open(_ name: String) throws(StorageError) -> any StorageFile { try disk.open("\(path)/\(name)") }

    /// Opens a file that holds no needed entries: a spare segment or the journal's reserve. Returns `nil` if the file
    /// does not exist, because an operator may delete such a file to free space.
    func openUnused(_ name: String) throws(StorageError) -> (any StorageFile)? {
        do {
            return try open(name)
        } catch  where error.cause == "ENOENT" {
            return nil
        }
    }

    /// Removes an unused file. Succeeds if the file does not exist; see `openUnused`.
    func removeUnused(_ name: String) throws(StorageError) {
        do {
            try remove(name)
        } catch  where error.cause == "ENOENT" {
            return
        }
    }

    func create(_ name: String, length: Int) throws(StorageError) -> any StorageFile {
        try disk.create("\(path)/\(name)", length: length)
    }

    func rename(_ name: String, to new: String) throws(StorageError) {
        try disk.rename("\(path)/\(name)", to: "\(path)/\(new)")
    }

    func remove(_ name: String) throws(StorageError) { try disk.remove("\(path)/\(name)") }

    func sync() throws(StorageError) { try disk.syncDirectory(path) }
}
