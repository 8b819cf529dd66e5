import Glibc
import KVProtocols

/// Creates or replaces a file atomically. Even after a power cut, a reader sees either the old content or all of the
/// new content.
///
/// The content is written to a temporary file next to the target. A symbolic link at either path is replaced, never
/// followed, because root may be writing in a directory that another user controls.
package final class FileReplacement {
    /// Who can access a file at a shared path.
    package enum Permissions {
        /// Only this user. A file of this user that has an ACL keeps it, because an ACL is a deliberate choice.
        case ownerOnly
        /// The old file's owner, group, mode and ACL. A new file gets this mode, less the umask.
        case kept(newMode: UInt32)
    }

    private let disk: any StorageDisk
    private let file: any StorageFile
    private let path: String
    private let temporaryPath: String
    private let replacesFile: Bool
    private var offset = 0

    /// Starts the replacement of a file (mode 0600) that has one writer at a time, as in a locked data directory. It
    /// must end with `commit` or `abandon`.
    /// - Parameter length: the exact length of the content in bytes, which is then allocated in advance.
    package init(
        _ path: String, length: Int = 0,
        on disk: any StorageDisk = SystemDisk(followsDirectoryLinks: true)
    ) throws(StorageError) {
        temporaryPath = path + ".new"
        file = try Self.create(temporaryPath, length: length, on: disk)
        self.disk = disk
        self.path = path
        replacesFile = true
    }

    /// Starts writing a path that other processes may be writing too, such as one that a user chose. Each of them
    /// publishes its own whole content, or fails. It must end with `commit` or `abandon`.
    /// - Parameter replacing: if `false`, `commit` fails with the cause `EEXIST` if the path exists by then.
    package init(
        sharedPath path: String, replacing: Bool = true, _ permissions: Permissions = .ownerOnly
    ) throws(StorageError) {
        var (mode, keepsPermissions): (UInt32, Bool) = (0o600, FileACL.isSet(onOwnFile: path))
        if case .kept(let newMode) = permissions {
            keepsPermissions = true
            // Until it has the permissions of the old file, other users must not be able to open its successor.
            if access(path, F_OK) != 0 { mode = newMode }
        }
        let partial = try PartialFile.create(for: path, mode: mode)
        file = partial.file
        temporaryPath = partial.path
        disk = SystemDisk(followsDirectoryLinks: true)
        self.path = path
        replacesFile = replacing
        guard replacing, keepsPermissions else { return }
        do {
            try file.copyPermissions(of: path)
        } catch {
            abandon()
            throw error
        }
    }

    /// Replaces a file that has one writer at a time with `bytes`, as `commit(_:)` does.
    package static func write(
        _ bytes: [UInt8], to path: String, on disk: any StorageDisk = SystemDisk(followsDirectoryLinks: true)
    ) throws(StorageError) {
        try FileReplacement(path, length: bytes.count, on: disk).commit(bytes)
    }

    /// Appends `bytes` and commits, or abandons. Durable on return; after an error the file has the old or the new
    /// content.
    package func commit(_ bytes: [UInt8]) throws(StorageError) {
        do {
            try append(bytes)
            try commit()
        } catch {
            abandon()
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
        if replacesFile {
            try disk.rename(temporaryPath, to: path)
        } else {
            try PartialFile.publish(temporaryPath, asNew: path)
        }
        try disk.syncDirectory(parentDirectory(of: path))
    }

    /// Publishes the content without replacing any file: under the target's name if that is unused, or else as
    /// `PATH.SUFFIX`, `PATH.SUFFIX.2` and so on. Durable on return.
    /// - Returns: the path that it has used.
    package func commitAsNew(fallbackSuffix suffix: String) throws(StorageError) -> String {
        defer { file.close() }
        try file.sync()
        var (name, number): (String, Int) = (path, 0)
        while true {
            do {
                try PartialFile.publish(temporaryPath, asNew: name)
                break
            } catch {
                guard error.cause == "EEXIST" else { throw error }
                number += 1
                name = "\(path).\(suffix)\(number == 1 ? "" : ".\(number)")"
            }
        }
        try disk.syncDirectory(parentDirectory(of: path))
        return name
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
