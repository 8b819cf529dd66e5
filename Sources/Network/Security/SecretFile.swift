internal import FoundationEssentials
internal import Glibc
internal import KVProtocols
internal import KVSystem
import SystemPackage

/// Writes and checks files that hold secrets, such as private keys and tokens. Only their owner should read them.
enum SecretFile {
    /// Atomically replaces `path` with a new file, so that readers see either the old content or the new. Durable on
    /// return. The new file keeps the old one's owner, group and mode, so a server can still read a file that the root
    /// user has rewritten.
    static func write(_ content: Data, to path: String) throws {
        do {
            try FileReplacement(sharedPath: path, .kept(newMode: 0o600)).commit(Array(content))
        } catch {
            throw SecurityError(path: error.path, error.message)
        }
    }

    /// Writes small files in place, so that links and containers' mounts of them see the new content. No file changes
    /// unless all can be opened. None is truncated first, so each keeps its block on a full disk. Durable on return.
    /// - Parameter files: files in one directory. `mode` applies to one that does not exist yet.
    static func overwrite(_ files: [(path: String, text: String, mode: mode_t)]) throws(SecurityError) {
        let newPaths: [String] = files.map(\.path).filter { access($0, F_OK) != 0 }
        func failure(_ path: String) -> SecurityError {
            // The next run would take an incomplete file for an existing credential.
            defer { for path in newPaths { unlink(path) } }
            return SecurityError(path: path, "cannot be written: \(Errno(rawValue: errno))")
        }
        var descriptors: [Int32] = []
        defer { for descriptor in descriptors { close(descriptor) } }
        for file in files {
            let descriptor: Int32 = open(file.path, O_WRONLY | O_CREAT | O_CLOEXEC, file.mode)
            guard descriptor >= 0 else { throw failure(file.path) }
            descriptors.append(descriptor)
        }
        // Overlapping writers take turns, so that they cannot leave a mixed pair.
        if let first = descriptors.first { Posix.waitForLock(first) }
        for (file, descriptor) in zip(files, descriptors) {
            guard Terminal.writeAll(Array(file.text.utf8), to: descriptor),
                ftruncate(descriptor, off_t(file.text.utf8.count)) == 0
            else { throw failure(file.path) }
        }
        // Sync only now, so that an interruption while waiting for the disk cannot leave a mixed pair.
        for (file, descriptor) in zip(files, descriptors) where fsync(descriptor) != 0 { throw failure(file.path) }
        guard let directory = files.first.map({ parentDirectory(of: $0.path) }) else { return }
        do { try SystemDisk(followsDirectoryLinks: true).syncDirectory(directory) } catch {
            throw SecurityError(path: directory, error.message)
        }
    }

    static func restrictToOwner(_ path: String) throws(SecurityError) {
        guard chmod(path, 0o600) == 0 else {
            throw SecurityError(path: path, "cannot set its mode to 0600; run the command as the file's owner")
        }
    }

    /// Checks the permissions of a private key. The check is lenient enough for containers: Docker Compose keeps the
    /// owner and mode of the host's file, and Kubernetes links to root-owned files that are group- or world-readable.
    /// - Parameter user: the user that reads the file.
    /// - Returns: a warning for the operator if every user can access the file. The caller may still use the file.
    /// - Throws: if this process cannot read the file, or if the file belongs to `user` (unless that is root) and other
    ///   users can access it.
    static func checkKeyPermissions(_ path: String, user: uid_t = geteuid()) throws(SecurityError) -> String? {
        let file = try requireReadable(path)
        let isOwnedByUser = file.st_uid == user && user != 0
        let volumePermissions: UInt32 = GroupVolume.imposedPermissions(ofDirectory: parentDirectory(of: path)) & 0o070
        guard !isOwnedByUser || UInt32(file.st_mode) & 0o077 & ~volumePermissions == 0 else {
            throw SecurityError(path: path, "is accessible to users other than its owner; run chmod 600 on it")
        }
        guard file.st_mode & 0o007 != 0 else { return nil }
        return "\(path) is accessible to every user of this machine; restrict it with chmod 640 or a stricter mode"
    }

    /// Checks that this process can read the file at `path`, and returns the file's `stat`. Follows symbolic links.
    /// - Throws: if the file is missing or unreadable. The error suggests a fix.
    @discardableResult
    static func requireReadable(_ path: String) throws(SecurityError) -> stat {
        var file = stat()
        guard stat(path, &file) == 0 else {
            let problem =
                errno == ENOENT
                ? "is missing; check the path, or run `kv security init` if the cluster has no certificates yet"
                : Errno(rawValue: errno).description
            throw SecurityError(path: path, problem)
        }
        guard access(path, R_OK) == 0 else {
            let digits = String(file.st_mode & 0o7777, radix: 8)
            let mode = String(repeating: "0", count: max(0, 4 - digits.count)) + digits
            let owner = file.st_uid == 0 ? "root" : "user \(file.st_uid)"
            throw SecurityError(
                path: path,
                """
                is not readable by this process (user \(geteuid()), group \(getegid())): its owner is \(owner), \
                its group \(file.st_gid), its mode \(mode). Change the owner to this user, or change the group \
                and run chmod 640
                """)
        }
        return file
    }

    /// A value that changes whenever the file at `path` does, including when a symbolic link in the path is retargeted,
    /// which is how Kubernetes renews secrets. Includes permissions, so that an unreadable file is retried after chown
    /// or chmod.
    static func changeStamp(_ path: String) -> [Int64] {
        var file = stat()
        guard stat(path, &file) == 0 else { return [] }  // a missing file differs from every existing one
        let time = file.st_mtim
        return [
            Int64(file.st_dev), Int64(file.st_ino), Int64(file.st_size), Int64(time.tv_sec), Int64(time.tv_nsec),
            Int64(file.st_uid), Int64(file.st_gid), Int64(file.st_mode),
        ]
    }
}
