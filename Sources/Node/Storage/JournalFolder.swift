internal import KVProtocols

/// The folder in which the journal keeps its segments.
struct JournalFolder: Sendable {
    let disk: any StorageDisk
    let path: String

    func names() throws(StorageError) -> [String] { try disk.names(in: path) }

    func open(_ name: String) throws(StorageError) -> any StorageFile { try disk.open("\(path)/\(name)") }

    func create(_ name: String, length: Int) throws(StorageError) -> any StorageFile {
        try disk.create("\(path)/\(name)", length: length)
    }

    func rename(_ name: String, to new: String) throws(StorageError) {
        try disk.rename("\(path)/\(name)", to: "\(path)/\(new)")
    }

    func remove(_ name: String) throws(StorageError) { try disk.remove("\(path)/\(name)") }

    func sync() throws(StorageError) { try disk.syncFolder(path) }
}
