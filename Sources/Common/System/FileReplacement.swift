import KVProtocols

/// Creates or replaces a file atomically. Even after a power cut, a reader sees either the old content or all of the
/// new content.
///
/// The content is written to a temporary file (mode 0600) next to the target. A symbolic link at either path is
/// replaced, never followed, because root may be writing in a directory that another user controls. Only one
/// replacement of a path may be in progress at a time.
package final class FileReplacement {
    /// The temporary file's suffix for a path that a user chose. The default suffix, ".new", could collide with one of
    /// the user's files.
    package static let userPathSuffix = ".kv-partial"

    private let disk: any StorageDisk
    private let file: any StorageFile
    private let path: String
    private let temporaryPath: String
    private var offset = 0

    /// Starts a replacement, which must end with `commit` or `abandon`.
    /// - Parameters:
    ///   - suffix: appended to `path` to name the temporary file. With `userPathSuffix`, a file of this user that has
    ///     an ACL keeps its permissions, because an ACL is a deliberate choice.
    ///   - length: the exact length of the content in bytes, which is then allocated in advance, or 0 if unknown.
    package init(
        _ path: String, suffix: String = ".new", length: Int = 0,
        on disk: any StorageDisk = SystemDisk(followsDirectoryLinks: true)
    ) throws(StorageError) {
        file = try Self.create(path + suffix, length: length, on: disk)
        self.disk = disk
        self.path = path
        temporaryPath = path + suffix
        guard suffix == Self.userPathSuffix, FileACL.isSet(onOwnFile: path) else { return }
        do {
            try file.copyPermissions(of: path)
        } catch {
            abandon()
            throw error
        }
    }

    /// Replaces the file with `bytes`. Durable on return; after an error the file has the old or the new content.
    /// - Parameter keepingPermissions: whether the new file gets the owner, group, mode and ACL of the old file.
    package static func write(
        _ bytes: [UInt8], to path: String, suffix: String = ".new", keepingPermissions: Bool = false,
        on disk: any StorageDisk = SystemDisk(followsDirectoryLinks: true)
    ) throws(StorageError) {
        let replacement = try FileReplacement(path, suffix: suffix, length: bytes.count, on: disk)
        do {
            if keepingPermissions { try replacement.file.copyPermissions(of: path) }
            try replacement.append(bytes)
            try replacement.commit()
        } catch {
            replacement.abandon()
            throw error
        }
    }

    package func append(_ bytes: [UInt8]) throws(StorageError) {
        try file.write(bytes, at: offset)
        offset += bytes.count
    }

    /// Publishes the content under the target's name. Durable on return.
    package func commit() throws(StorageError) {
        defer { file.close() }
        try file.sync()
        try disk.rename(temporaryPath, to: path)
        try disk.syncDirectory(parentDirectory(of: path))
    }

    /// Deletes the temporary file. May follow a failed `commit`.
    package func abandon() {
        file.close()
        do {
            try disk.remove(temporaryPath)
        } catch {
            // The caller reports the original failure, and the next replacement deletes any leftover file.
        }
    }

    private static func create(
        _ path: String, length: Int, on disk: any StorageDisk
    ) throws(StorageError) -> any StorageFile {
        do {
            return try disk.create(path, length: length)
        } catch {
            guard error.cause == "EEXIST" else { throw error }
            // An interrupted replacement left this file.
            try disk.remove(path)
            return try disk.create(path, length: length)
        }
    }
}
