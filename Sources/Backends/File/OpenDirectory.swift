import CFileSystem
import Glibc
import KVProtocols

/// An open directory. All files are opened through its descriptor and a plain name, never through a path or a
/// symbolic link. The descriptor is closed when the last reference is released, so that a reader never uses a recycled
/// descriptor.
final class OpenDirectory: Sendable {
    let path: String
    private let descriptor: Int32

    /// Opens the directory at `path`. Unlike the names inside the directory, `path` may be a symbolic link.
    init(opening path: String) throws(StorageError) {
        self.path = path
        descriptor = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard descriptor >= 0 else { throw .system(errno, "cannot open the directory", path: path) }
    }

    /// Opens a directory in `parent`, or creates it with mode 0700.
    init(_ name: String, in parent: OpenDirectory) throws(StorageError) {
        path = "\(parent.path)/\(name)"
        if mkdirat(parent.descriptor, name, 0o700) != 0, errno != EEXIST {
            throw .system(errno, "cannot create a directory", path: path)
        }
        descriptor = openat(parent.descriptor, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC)
        guard descriptor >= 0 else { throw .system(errno, "cannot open a directory", path: path) }
    }

    deinit { close(descriptor) }

    /// Opens a file for reading; `nil` if it does not exist.
    /// - Throws: `.damaged` if the name refers to something other than a file.
    func openFile(_ name: UnsafePointer<CChar>) throws(StorageError) -> OpenFile? {
        // O_NONBLOCK: opening a named pipe must not wait.
        let flags = O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC
        // O_NOATIME: otherwise the first read after a write updates the access time, which waits for a commit of the
        // file system's journal.
        var file = openat(descriptor, name, flags | Int32(KV_O_NOATIME))
        if file < 0, errno == EPERM { file = openat(descriptor, name, flags) }
        if file >= 0 { return OpenFile(descriptor: file, directoryPath: path) }
        let code = errno
        if code == ENOENT { return nil }
        if code == ELOOP {
            throw StorageError(
                .damaged, "a record's path is a symbolic link, which is not followed; remove the link",
                path: "\(path)/\(String(cString: name))")
        }
        throw .system(code, "cannot open a file", path: "\(path)/\(String(cString: name))")
    }

    /// Whether the entry has a record's header; `nil` if it does not exist.
    func hasHeader(_ name: String) throws(StorageError) -> Bool? {
        try KeyFileAttribute.header.isSet(on: "\(path)/\(name)")
    }

    /// Creates a file with mode 0600 for writing. It must not exist yet.
    func createFile(_ name: UnsafePointer<CChar>) throws(StorageError) -> OpenFile {
        let file = openat(descriptor, name, O_RDWR | O_CREAT | O_EXCL | O_NOFOLLOW | O_CLOEXEC, 0o600)
        guard file >= 0 else {
            throw .system(errno, "cannot create a file", path: "\(path)/\(String(cString: name))")
        }
        return OpenFile(descriptor: file, directoryPath: path)
    }

    /// Opens a file to overwrite it. If the file is missing, has a second hard link or may be open elsewhere, creates
    /// a new file instead.
    /// - Parameter length: set to the file's length.
    func openForReuse(_ name: UnsafePointer<CChar>, length: inout Int) throws(StorageError) -> OpenFile {
        let file = openat(descriptor, name, O_RDWR | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC)
        if file >= 0 {
            var status = stat()
            if fstat(file, &status) == 0, status.st_mode & S_IFMT == S_IFREG, status.st_nlink == 1,
                Self.isOnlyDescriptor(file)
            {
                length = Int(status.st_size)
                return OpenFile(descriptor: file, directoryPath: path)
            }
            close(file)
        }
        length = 0
        try remove(name)
        return try createFile(name)
    }

    /// Whether the file is known to be open nowhere else, which is the condition for a write lease.
    private static func isOnlyDescriptor(_ file: Int32) -> Bool {
        // A process that opens the file during the lease causes a signal, and the default, SIGIO, would be fatal.
        fcntl(file, Int32(KV_F_SETSIG), SIGURG) == 0 && fcntl(file, Int32(KV_F_SETLEASE), F_WRLCK) == 0
            && fcntl(file, Int32(KV_F_SETLEASE), F_UNLCK) == 0
    }

    /// Whether the file can be reused for another record: it has no second hard link, still has its original owner and
    /// mode, and occupies at most `limit` bytes on disk.
    func isReusable(_ name: UnsafePointer<CChar>, atMost limit: Int) -> Bool {
        var status = stat()
        return fstatat(descriptor, name, &status, AT_SYMLINK_NOFOLLOW) == 0 && status.st_mode == S_IFREG | 0o600
            && status.st_nlink == 1 && status.st_uid == geteuid() && Int(status.st_blocks) * 512 <= limit
    }

    /// Exchanges the names of two files atomically.
    /// - Returns: `false` if the file system does not support this. Nothing has changed in that case.
    func exchange(_ name: UnsafePointer<CChar>, with other: OpenDirectory, _ otherName: UnsafePointer<CChar>) -> Bool {
        renameat2(descriptor, name, other.descriptor, otherName, UInt32(KV_RENAME_EXCHANGE)) == 0
    }

    /// Moves a file into `target`, replacing any file called `newName`.
    func move(_ name: UnsafePointer<CChar>, to target: OpenDirectory, as newName: UnsafePointer<CChar>)
        throws(StorageError)
    {
        guard renameat(descriptor, name, target.descriptor, newName) != 0 else { return }
        let code = errno
        if code == EISDIR || code == ENOTEMPTY || code == EEXIST {
            throw StorageError(
                .foreign, "a key's path is a directory instead of a file; move the directory away",
                cause: String(cString: strerror(code)), path: "\(target.path)/\(String(cString: newName))")
        }
        if code == ENOSPC, kv_is_on_ext4_with_space(target.descriptor) {
            throw StorageError(
                .full,
                """
                the directory has reached the file system's limit of entries, although the disk has space; delete \
                keys, change the backend to lmdb, or raise the limit (tune2fs -O large_dir, max_dir_size_kb)
                """, cause: String(cString: strerror(code)), path: target.path)
        }
        throw .system(code, "cannot rename a file", path: "\(target.path)/\(String(cString: newName))")
    }

    /// Removes a file.
    /// - Returns: whether the file existed.
    @discardableResult
    func remove(_ name: UnsafePointer<CChar>) throws(StorageError) -> Bool {
        if unlinkat(descriptor, name, 0) == 0 { return true }
        if errno == ENOENT { return false }
        throw .system(errno, "cannot remove a file", path: "\(path)/\(String(cString: name))")
    }

    /// Removes an empty directory.
    func removeDirectory(_ name: String) throws(StorageError) {
        if unlinkat(descriptor, name, AT_REMOVEDIR) == 0 || errno == ENOENT { return }
        throw .system(errno, "cannot remove a directory", path: "\(path)/\(name)")
    }

    /// Makes the creations, renames and removals in this directory durable.
    /// - Returns: the error number; 0 for success.
    func sync() -> Int32 { OpenFile.sync(descriptor) }

    /// Makes all writes to this directory's file system durable, including those of other processes. This costs one
    /// commit of the file system's journal and one disk flush, whereas syncing files individually costs one of each per
    /// file. Reports the disk errors since this directory was opened or since the last call.
    /// - Returns: the error number; 0 for success; `nil` if the system has no call that reports errors reliably.
    func syncFileSystem() -> Int32? {
        guard OpenDirectory.syncfsReportsErrors else { return nil }
        while syncfs(descriptor) != 0 {
            if errno != EINTR { return errno }
        }
        return 0
    }

    /// Whether syncfs(2) reports errors of individual files, which Linux before 5.8 doesn't.
    private static let syncfsReportsErrors: Bool = {
        var system = utsname()
        guard uname(&system) == 0 else { return false }
        let release = withUnsafeBytes(of: &system.release) { String(decoding: $0.prefix { $0 != 0 }, as: UTF8.self) }
        let numbers = release.split { !$0.isNumber }.prefix(2).compactMap { Int($0) }
        return numbers.count == 2 && (numbers[0], numbers[1]) >= (5, 8)
    }()

    /// The space that a file takes on the disk; 0 when it is missing.
    func diskUsage(of name: String) -> UInt64 {
        var status = stat()
        return fstatat(descriptor, name, &status, AT_SYMLINK_NOFOLLOW) == 0 ? UInt64(status.st_blocks) * 512 : 0
    }

    /// Whether `name` is known not to exist. Unlike `!exists`, this is `false` when the lookup fails for another
    /// reason.
    func isMissing(_ name: String) -> Bool {
        var status = stat()
        return fstatat(descriptor, name, &status, AT_SYMLINK_NOFOLLOW) != 0 && errno == ENOENT
    }

    func exists(_ name: String) -> Bool {
        var status = stat()
        return fstatat(descriptor, name, &status, AT_SYMLINK_NOFOLLOW) == 0
    }

    /// The free disk space that is available to this user, in bytes.
    func freeBytes() throws(StorageError) -> UInt64 {
        var disk = statvfs()
        guard fstatvfs(descriptor, &disk) == 0 else { throw .system(errno, "cannot read statistics", path: path) }
        return FreeBytes.of(blocks: disk.f_blocks, available: disk.f_bavail, blockSize: disk.f_frsize)
    }

    /// Calls `body` with the name of every regular file whose name is valid UTF-8. Other entries are only counted.
    /// - Parameter ofAnyType: also passes links, subdirectories and special files to `body`.
    /// - Returns: the number of other entries, excluding hidden ones.
    func forEachFile(ofAnyType: Bool = false, _ body: (String) throws(StorageError) -> Void) throws(StorageError) -> Int
    {
        // The listing needs a newly opened descriptor, because reading a directory moves the offset, which descriptors
        // from `dup` share.
        let listingDescriptor = openat(descriptor, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard listingDescriptor >= 0 else { throw .system(errno, "cannot list the directory", path: path) }
        guard let stream = fdopendir(listingDescriptor) else {
            let code = errno
            close(listingDescriptor)
            throw .system(code, "cannot list the directory", path: path)
        }
        defer { closedir(stream) }
        var otherEntryCount = 0
        while true {
            errno = 0
            guard let entry = readdir(stream) else {
                if errno != 0 { throw .system(errno, "cannot list the directory", path: path) }
                return otherEntryCount
            }
            let isFile = entry.pointee.d_type == DT_REG || entry.pointee.d_type == DT_UNKNOWN
            let name = withUnsafeBytes(of: &entry.pointee.d_name) { bytes in
                String(validating: bytes.prefix { $0 != 0 }, as: UTF8.self)
            }
            if name == "." || name == ".." { continue }
            guard let name, ofAnyType || isFile && (entry.pointee.d_type == DT_REG || isRegularFile(name)) else {
                if name?.utf8.first != UInt8(ascii: ".") { otherEntryCount += 1 }
                continue
            }
            try body(name)
        }
    }

    private func isRegularFile(_ name: String) -> Bool {
        var status = stat()
        return fstatat(descriptor, name, &status, AT_SYMLINK_NOFOLLOW) == 0 && status.st_mode & S_IFMT == S_IFREG
    }
}
