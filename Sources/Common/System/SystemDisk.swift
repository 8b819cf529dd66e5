import CFileSystem
import Glibc
import KVProtocols

/// The real file system.
package struct SystemDisk: StorageDisk {
    private let followsDirectoryLinks: Bool

    /// Creates a handle to the file system.
    /// - Parameter followsDirectoryLinks: whether `syncDirectory` accepts a symbolic link to a directory. A path from a
    ///   user may be a link; a path inside a data directory must not be.
    package init(followsDirectoryLinks: Bool = false) { self.followsDirectoryLinks = followsDirectoryLinks }

    package func makeDirectory(_ path: String) throws(StorageError) -> DirectoryCreation {
        defer { NoCopyOnWrite.apply(to: path) }
        if mkdir(path, 0o700) == 0 { return .created }
        switch errno {
        case EEXIST:
            var status = stat()
            if stat(path, &status) == 0 || errno != ENOENT { return .alreadyExists }
            throw StorageError(
                .invalid, "a symbolic link points to a missing directory; mount its disk or create the directory",
                path: path)
        case ENOENT: return .parentMissing
        default: throw Posix.error("create the directory", path: path)
        }
    }

    package func permissions(ofDirectory path: String) throws(StorageError) -> UInt32? {
        var status = stat()
        guard stat(path, &status) == 0 else { throw Posix.error("inspect the directory", path: path) }
        guard status.st_mode & S_IFMT == S_IFDIR else { return nil }
        return UInt32(status.st_mode & 0o777) & ~GroupVolume.imposedPermissions(ofDirectory: path)
    }

    package func entryNames(in directory: String) throws(StorageError) -> [String] {
        guard let stream = opendir(directory) else { throw Posix.error("list the directory", path: directory) }
        defer { closedir(stream) }
        var names: [String] = []
        errno = 0
        while let entry = readdir(stream) {
            let name = withUnsafeBytes(of: entry.pointee.d_name) { bytes in
                String(decoding: bytes.prefix { $0 != 0 }, as: UTF8.self)
            }
            if name != "." && name != ".." { names.append(name) }
            errno = 0
        }
        guard errno == 0 else { throw Posix.error("list the directory", path: directory) }
        return names
    }

    package func open(_ path: String) throws(StorageError) -> any StorageFile {
        let descriptor = try Posix.open(path, O_RDWR, "open the file")
        var status = stat()
        guard fstat(descriptor, &status) == 0 else {
            let error = Posix.error("inspect the file", path: path)
            _ = Posix.close(descriptor)
            throw error
        }
        return SystemFile(descriptor, length: Int(status.st_size), path: path)
    }

    package func create(_ path: String, length: Int) throws(StorageError) -> any StorageFile {
        let descriptor = try Posix.open(path, O_RDWR | O_CREAT | O_EXCL, "create the file")
        let result = length == 0 ? 0 : Posix.allocate(descriptor, length: length)
        guard result == 0 else {
            _ = Posix.close(descriptor)
            _ = unlink(path)
            throw Posix.error("reserve space for the file", path: path, number: result)
        }
        return SystemFile(descriptor, length: length, path: path)
    }

    package func rename(_ path: String, to new: String) throws(StorageError) {
        let result = Glibc.rename(path, new)
        guard result == 0 else { throw Posix.error("rename the file", path: path) }
    }

    package func remove(_ path: String) throws(StorageError) {
        guard unlink(path) == 0 else { throw Posix.error("remove the file", path: path) }
    }

    package func syncDirectory(_ path: String) throws(StorageError) {
        try Posix.syncDirectory(followsDirectoryLinks ? path + "/." : path)
    }

    package func space(in directory: String) throws(StorageError) -> DiskSpace {
        var status = statvfs()
        guard statvfs(directory, &status) == 0 else { throw Posix.error("read the free disk space", path: directory) }
        return DiskSpace(
            totalBytes: UInt64(status.f_blocks) * UInt64(status.f_frsize),
            freeBytes: FreeBytes.of(blocks: status.f_blocks, available: status.f_bavail, blockSize: status.f_frsize),
            freeInodes: status.f_files == 0 ? .max : UInt64(status.f_favail))
    }

    package func lock(_ path: String) throws(StorageError) -> any StorageLock {
        try FileLock(path) { "the data directory is in use by process \($0); stop that process first" }
    }
}

/// An open file on the real file system.
///
/// Safe as `@unchecked Sendable`, because one thread at a time uses it: first the thread that opens the journal, and
/// then the journal's own thread.
final class SystemFile: StorageFile, @unchecked Sendable {
    let length: Int
    private let path: String
    private var descriptor: Int32
    private var vectors: [iovec] = []

    init(_ descriptor: Int32, length: Int, path: String) {
        self.descriptor = descriptor
        self.length = length
        self.path = path
    }

    deinit { close() }

    func read(at offset: Int, into buffer: UnsafeMutableRawBufferPointer) throws(StorageError) -> Int {
        try Posix.read(descriptor, at: offset, into: buffer, path: path)
    }

    func write(_ parts: [UnsafeRawBufferPointer], at offset: Int) throws(StorageError) {
        vectors.removeAll(keepingCapacity: true)
        for part in parts where !part.isEmpty {
            vectors.append(iovec(iov_base: UnsafeMutableRawPointer(mutating: part.baseAddress), iov_len: part.count))
        }
        var position = offset
        var firstPendingIndex = 0
        while firstPendingIndex < vectors.count {
            let written = Posix.retrying {
                vectors.withUnsafeBufferPointer { all in
                    pwritev(
                        descriptor, all.baseAddress.map { $0 + firstPendingIndex },
                        Int32(all.count - firstPendingIndex), off_t(position))
                }
            }
            guard written > 0 else { throw Posix.error("write the file", path: path) }
            position += written
            firstPendingIndex = advanceVectors(written, from: firstPendingIndex)
        }
    }

    func sync() throws(StorageError) {
        guard Posix.syncData(descriptor) == 0 else { throw Posix.error("sync the file", path: path) }
    }

    func reserveSpace() throws(StorageError) {
        let result = Posix.allocate(descriptor, length: length)
        guard result == 0 else { throw Posix.error("reserve space for the file", path: path, number: result) }
    }

    func punchHole(from offset: Int) -> Bool {
        // Rounds the offset up to a block boundary, to keep the block that contains the journal's last frame.
        let start = (offset + 4095) & ~4095
        return start < length
            && fallocate(descriptor, Int32(KV_FALLOC_HOLE), off_t(start), off_t(length - start)) == 0
    }

    func copyPermissions(of other: String) throws(StorageError) {
        var old = stat()
        guard stat(other, &old) == 0 else {
            if errno == ENOENT { return }
            throw Posix.error("inspect the file", path: other)
        }
        // A user cannot assign a file to a group that the user is not in. That failure is harmless if this user owns
        // the old file and its group has no permissions.
        let canIgnoreGroup = old.st_uid == geteuid() && old.st_mode & 0o070 == 0
        func failure() -> StorageError {
            let reason = String(cString: strerror(errno))
            return StorageError(
                .readOnly,
                "cannot keep its owner \(old.st_uid), group \(old.st_gid) and mode (\(reason)); "
                    + "run the command as that user or as root", path: other)
        }
        guard fchown(descriptor, old.st_uid, old.st_gid) == 0 || canIgnoreGroup else { throw failure() }
        // The ACL comes before the mode, so that the wrong users cannot open the file in between.
        try FileACL.copy(from: other, to: descriptor)
        guard fchmod(descriptor, old.st_mode & 0o777) == 0 else { throw failure() }
        // `sync` uses fdatasync, which does not cover the owner or the mode.
        guard fsync(descriptor) == 0 else { throw Posix.error("sync the file", path: path) }
    }

    func close() {
        guard descriptor >= 0 else { return }
        _ = Posix.close(descriptor)
        descriptor = -1
    }

    /// Handles a short write: skips the completed vectors and shortens the partially written vector.
    /// - Returns: the index of the first vector that remains to be written.
    private func advanceVectors(_ written: Int, from first: Int) -> Int {
        var remaining = written
        var index = first
        while index < vectors.count, remaining >= vectors[index].iov_len {
            remaining -= vectors[index].iov_len
            index += 1
        }
        if remaining > 0 {
            vectors[index].iov_base = vectors[index].iov_base.map { $0 + remaining }
            vectors[index].iov_len -= remaining
        }
        return index
    }
}
