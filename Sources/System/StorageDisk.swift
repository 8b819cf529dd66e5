import KVProtocols

/// The part of the file system that the storage uses: one node's data folder with the journal in it. It is a protocol
/// so that tests can run the same code over a disk that loses unsynced writes, tears them, fills up, and fails at any
/// chosen call.
///
/// Paths are plain strings; a folder's own name lives in the folder above. **Durability:** content is durable after the
/// file's `sync`; a created, changed or removed name after `syncFolder` of its folder. Neither implies the other. A
/// `rename` is atomic: after a crash the file has the old name or the new one.
package protocol StorageDisk: Sendable {
    /// Creates one folder (mode 0700); not durable before `syncFolder` of its parent.
    func makeFolder(_ path: String) throws(StorageError) -> FolderCreation
    /// The permission bits of a folder, except those of a `GroupVolume`; `nil` when something else has the name.
    /// Follows links.
    func permissions(ofFolder path: String) throws(StorageError) -> UInt32?
    /// Every name in the folder, in no order.
    func names(in folder: String) throws(StorageError) -> [String]
    func open(_ path: String) throws(StorageError) -> any StorageFile
    /// Creates a file of this length, with its space reserved. Leaves nothing behind when it throws.
    func create(_ path: String, length: Int) throws(StorageError) -> any StorageFile
    /// Renames a file, replacing one with the new name.
    func rename(_ path: String, to new: String) throws(StorageError)
    func remove(_ path: String) throws(StorageError)
    /// Makes creations, renames and removals in the folder durable.
    func syncFolder(_ path: String) throws(StorageError)
    /// The free room on the disk of a folder.
    func room(in folder: String) throws(StorageError) -> DiskRoom
    /// Keeps other processes out as long as the lock is held.
    /// - Throws: `.inUse` when another process holds it.
    func lock(_ path: String) throws(StorageError) -> any StorageLock
}

/// The result of `StorageDisk.makeFolder`.
package enum FolderCreation {
    case made
    /// The name exists already.
    case existed
    /// The parent folder is missing.
    case missesParent
}

/// An open file.
package protocol StorageFile: AnyObject, Sendable {
    var length: Int { get }
    /// Returns the number of bytes read, fewer than requested only at the end of the file.
    func read(at offset: Int, into buffer: UnsafeMutableRawBufferPointer) throws(StorageError) -> Int
    /// Writes the parts one after the other; durable only after `sync`.
    func write(_ parts: [UnsafeRawBufferPointer], at offset: Int) throws(StorageError)
    /// Makes all writes durable. After an error the state of every unsynced byte is unknown.
    func sync() throws(StorageError)
    /// Allocates the missing space for the file's length.
    func reserve() throws(StorageError)
    /// Frees the space after `offset`, where the system can; the length stays, and zeros are read there.
    /// - Returns: whether it did.
    func free(from offset: Int) -> Bool
    /// Durably gives this file the owner, group and mode of the file at `path`, if there is one. Follows links.
    func copyPermissions(of path: String) throws(StorageError)
    func close()
}

extension StorageFile {
    package func copyPermissions(of path: String) throws(StorageError) {
        throw StorageError(.unsupported, "this disk does not support file ownership", path: path)
    }

    package func write(_ bytes: [UInt8], at offset: Int) throws(StorageError) {
        // Some closure-taking calls of the library don't pass typed errors through.
        let result = bytes.withUnsafeBytes { part in
            Result { () throws(StorageError) in try write([part], at: offset) }
        }
        try result.get()
    }
}

/// The lock of a folder.
package protocol StorageLock: AnyObject, Sendable {
    /// Releases the lock for other processes. Repeating it is harmless.
    func release()
}

/// The free room on a disk.
package struct DiskRoom: Sendable {
    /// 0 if the file system has no size.
    package var total: UInt64
    /// The bytes that this user may still write.
    package var bytes: UInt64
    /// The number of files that this user may still create; `.max` where files are not counted.
    package var files: UInt64

    package init(total: UInt64, bytes: UInt64, files: UInt64) {
        (self.total, self.bytes, self.files) = (total, bytes, files)
    }
}

/// The directory that contains `path`, without resolving links.
package func parentFolder(of path: String) -> String {
    var trimmed = path[...]
    while trimmed.count > 1, trimmed.hasSuffix("/") { trimmed = trimmed.dropLast() }
    guard let slash = trimmed.lastIndex(of: "/") else { return "." }
    return slash == trimmed.startIndex ? "/" : String(trimmed[..<slash])
}
