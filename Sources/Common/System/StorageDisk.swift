import KVProtocols

/// The file system operations that the storage layer uses on a node's data directory and journal. It is a protocol so
/// that tests can run the same code on a simulated disk that loses or tears unsynced writes, fills up, or fails any
/// call that the test selects.
///
/// Paths are plain strings.
///
/// **Durability:** A file's content is durable after its `sync`. The creation, renaming or removal of a file or
/// directory is durable after `syncDirectory` on its parent directory. Neither implies the other. `rename` is atomic:
/// after a crash, the file has either the old name or the new one.
package protocol StorageDisk: Sendable {
    /// Creates one directory with mode 0700. It is not durable until `syncDirectory` is called on its parent.
    func makeDirectory(_ path: String) throws(StorageError) -> DirectoryCreation
    /// The permission bits of a directory, without the bits that a group-owned volume forces on it (see `GroupVolume`);
    /// `nil` if the path is not a directory. Follows symbolic links.
    func permissions(ofDirectory path: String) throws(StorageError) -> UInt32?
    /// The names of all entries in the directory, in no particular order.
    func entryNames(in directory: String) throws(StorageError) -> [String]
    func open(_ path: String) throws(StorageError) -> any StorageFile
    /// Creates a file of this length, and preallocates its space. Leaves no file behind if it throws.
    func create(_ path: String, length: Int) throws(StorageError) -> any StorageFile
    /// Renames a file, replacing any existing file at `new`.
    func rename(_ path: String, to new: String) throws(StorageError)
    func remove(_ path: String) throws(StorageError)
    /// Makes creations, renames and removals in the directory durable.
    func syncDirectory(_ path: String) throws(StorageError)
    /// The size and free space of the disk that contains a directory.
    func space(in directory: String) throws(StorageError) -> DiskSpace
    /// Takes a lock that excludes other processes until it is released.
    /// - Throws: `.inUse` if another process holds the lock.
    func lock(_ path: String) throws(StorageError) -> any StorageLock
}

/// The result of `StorageDisk.makeDirectory`.
package enum DirectoryCreation {
    case created
    case alreadyExists
    /// The parent directory does not exist.
    case parentMissing
}

/// An open file.
package protocol StorageFile: AnyObject, Sendable {
    var length: Int { get }
    /// Returns the number of bytes read, fewer than requested only at the end of the file.
    func read(at offset: Int, into buffer: UnsafeMutableRawBufferPointer) throws(StorageError) -> Int
    /// Writes the parts contiguously, starting at `offset`. They are durable only after `sync`.
    func write(_ parts: [UnsafeRawBufferPointer], at offset: Int) throws(StorageError)
    /// Makes all writes durable. After an error the state of every unsynced byte is unknown.
    func sync() throws(StorageError)
    /// Allocates disk space for any holes in the file, up to its length.
    func reserveSpace() throws(StorageError)
    /// Punches a hole from `offset` to the end, if the file system supports it. The file keeps its length, and the hole
    /// reads as zeros.
    /// - Returns: whether the space was freed.
    func punchHole(from offset: Int) -> Bool
    /// Durably sets this file's owner, group, mode and ACL to those of the file at `path`, if that file exists.
    /// Follows links.
    func copyPermissions(of path: String) throws(StorageError)
    func close()
}

extension StorageFile {
    package func copyPermissions(of path: String) throws(StorageError) {
        throw StorageError(.unsupported, "this disk does not support file ownership", path: path)
    }

    package func write(_ bytes: [UInt8], at offset: Int) throws(StorageError) {
        // Some closure-taking functions of the standard library do not propagate typed errors.
        let result = bytes.withUnsafeBytes { part in
            Result { () throws(StorageError) in try write([part], at: offset) }
        }
        try result.get()
    }
}

/// A lock on a directory.
package protocol StorageLock: AnyObject, Sendable {
    /// Releases the lock. Calling it again is harmless.
    func release()
}

/// The size and free space of a disk.
package struct DiskSpace: Sendable {
    /// The size in bytes; 0 if the file system has no fixed size.
    package var totalBytes: UInt64
    /// The bytes that this user may still write.
    package var freeBytes: UInt64
    /// The number of files that this user may still create; `.max` if the file system has no inode limit.
    package var freeInodes: UInt64

    package init(totalBytes: UInt64, freeBytes: UInt64, freeInodes: UInt64) {
        self.totalBytes = totalBytes
        self.freeBytes = freeBytes
        self.freeInodes = freeInodes
    }
}

/// The directory that contains `path`, without resolving links.
package func parentDirectory(of path: String) -> String {
    var trimmed = path[...]
    while trimmed.count > 1, trimmed.hasSuffix("/") { trimmed = trimmed.dropLast() }
    guard let slash = trimmed.lastIndex(of: "/") else { return "." }
    return slash == trimmed.startIndex ? "/" : String(trimmed[..<slash])
}
