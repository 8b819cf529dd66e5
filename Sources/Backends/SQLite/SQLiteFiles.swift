#if SQLite
import KVProtocols

import Glibc

/// File operations that the backend performs directly on SQLite's files, without going through SQLite.
enum SQLiteFiles {
    /// Creates the database file with mode 0600, because SQLite would make it world-readable. SQLite's `-wal` and
    /// `-shm` files inherit the mode.
    static func create(_ file: String) throws(StorageError) {
        let descriptor = open(file, O_RDWR | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0o600)
        guard descriptor < 0 else {
            close(descriptor)
            return
        }
        throw systemError(errno, "cannot create the database", path: file)
    }

    /// Converts the error of a failed system call to the error that the backend contract specifies.
    static func systemError(_ code: Int32, _ action: String, path: String) -> StorageError {
        let cause = String(cString: strerror(code))
        switch code {
        case EROFS, EACCES, EPERM:
            return StorageError(
                .readOnly, "\(action): the directory is not writable; check its owner, mode and mount options",
                cause: cause,
                path: path)
        case ENOSPC, EDQUOT:
            return StorageError(
                .full, "\(action): the disk is full; free some space and restart", cause: cause, path: path)
        case ELOOP:
            return StorageError(
                .foreign, "\(action): it is a symbolic link; replace the link with the file itself", cause: cause,
                path: path)
        default:
            return StorageError(.io, action, cause: cause, path: path)
        }
    }

    /// Syncs the write-ahead log and the directory's entries.
    ///
    /// Opening the backend normally truncates the log. If the truncation were not synced, the beginning of the old log,
    /// left incomplete by a failed sync, might reappear. SQLite syncs the directory too, but doesn't report a failure.
    static func syncLogAndDirectory(_ directory: String) throws(StorageError) {
        try sync("\(directory)/\(SQLiteSchema.fileName)-wal", O_RDWR)
        try sync(directory, O_RDONLY | O_DIRECTORY)
    }

    private static func sync(_ path: String, _ flags: Int32) throws(StorageError) {
        let descriptor = open(path, flags | O_NOFOLLOW | O_CLOEXEC)
        defer { if descriptor >= 0 { close(descriptor) } }
        guard descriptor >= 0, fsync(descriptor) == 0 else {
            throw systemError(errno, "cannot sync the directory's contents", path: path)
        }
    }

    /// Overwrites the file with its own bytes, so that the next sync has to write them to the disk. The caller must
    /// ensure that there is no concurrent writer.
    static func rewrite(_ path: String) throws(StorageError) {
        let descriptor = open(path, O_RDWR | O_NOFOLLOW | O_CLOEXEC)
        guard descriptor >= 0 else { throw systemError(errno, "cannot open the write-ahead log", path: path) }
        defer { close(descriptor) }
        let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: 1 << 20, alignment: 4096)
        defer { buffer.deallocate() }
        var offset: off_t = 0
        while true {
            let count = pread(descriptor, buffer.baseAddress, buffer.count, offset)
            guard count >= 0 else { throw systemError(errno, "cannot read the write-ahead log", path: path) }
            if count == 0 { return }
            let written = pwrite(descriptor, buffer.baseAddress, count, offset)
            guard written > 0 else { throw systemError(errno, "cannot rewrite the write-ahead log", path: path) }
            offset += off_t(written)
        }
    }

    /// The space that the file takes on the disk; 0 when it is missing.
    static func diskUsage(of file: String) -> UInt64 {
        var status = stat()
        return stat(file, &status) == 0 ? UInt64(status.st_blocks) * 512 : 0
    }

    /// The free space that is available to this user on the disk of `directory`, in bytes.
    static func freeBytes(at directory: String) throws(StorageError) -> UInt64 {
        var disk = statvfs()
        guard statvfs(directory, &disk) == 0 else {
            throw systemError(errno, "cannot read statistics", path: directory)
        }
        return FreeBytes.of(blocks: disk.f_blocks, available: disk.f_bavail, blockSize: disk.f_frsize)
    }

    /// Removes the database and its `-wal`, `-shm` and `-journal` files, if they exist.
    static func remove(_ file: String) throws(StorageError) {
        for suffix in [""] + SQLiteSchema.sideFileSuffixes where unlink(file + suffix) != 0 && errno != ENOENT {
            throw systemError(errno, "cannot remove the database", path: file + suffix)
        }
    }
}
#endif
