#if LMDB
import CLMDB
import KVProtocols

import Glibc

extension LMDBEnvironment {
    private static let temporaryFileName = ".backend-new.mdb"

    /// Creates `data.mdb` with its two meta pages. The file has a temporary name until it is complete and durable. LMDB
    /// itself would write the pages in place, and could never open the file again if a power failure or a full disk
    /// left them incomplete.
    static func createIfMissing(_ path: String, mapSize: Int) throws(LMDBError) {
        var status = stat()
        if lstat("\(path)/data.mdb", &status) == 0 {
            // A dangling link or an empty file is an error, not a reason to start from scratch. An interrupted creation
            // cannot leave either behind, because it uses the temporary name.
            guard stat("\(path)/data.mdb", &status) == 0 else { throw LMDBError(code: errno) }
            guard status.st_size > 0 else { throw .truncated }
            return
        }
        guard errno == ENOENT else { throw LMDBError(code: errno) }
        let file = "\(path)/\(temporaryFileName)"
        guard unlink(file) == 0 || errno == ENOENT else { throw LMDBError(code: errno) }
        do throws(LMDBError) {
            try create(file, mapSize: mapSize)
            guard rename(file, "\(path)/data.mdb") == 0 else { throw LMDBError(code: errno) }
        } catch {
            // If this fails, the next attempt removes the file.
            unlink(file)
            throw error
        }
    }

    /// The approximate size of LMDB's reader table (`lock.mdb`), in bytes.
    private static let readerTableBytes = 12 << 10

    /// Allocates disk space for the reader table. LMDB maps the file, so each page would otherwise be allocated only
    /// when it is first modified. On a full disk, that would crash the process (SIGBUS).
    ///
    /// On Btrfs, `kv_write_in_place` first empties the file and turns off its copy-on-write, and returns nonzero if it
    /// did.
    /// - Throws: `ENOSPC`.
    static func preallocateReaderTable(_ path: String) throws(LMDBError) {
        let descriptor = open("\(path)/lock.mdb", O_RDWR | O_CREAT | O_CLOEXEC, 0o600)
        guard descriptor >= 0 else { throw LMDBError(code: errno) }
        defer { close(descriptor) }
        // A process that uses the table holds a lock on the file's first byte. If the lock is taken, the table is valid
        // and must not be changed.
        var lock = flock()
        lock.l_type = Int16(F_WRLCK)
        lock.l_whence = Int16(SEEK_SET)
        lock.l_len = 1
        guard fcntl(descriptor, F_SETLK, &lock) == 0 else { return }
        var status = stat()
        guard fstat(descriptor, &status) == 0 else { throw LMDBError(code: errno) }
        let isFullyAllocated = status.st_size > 0 && Int(status.st_blocks) * 512 >= Int(status.st_size)
        guard kv_write_in_place(descriptor) != 0 || !isFullyAllocated else { return }
        let zeros = [UInt8](repeating: 0, count: max(readerTableBytes, Int(status.st_size)))
        guard pwrite(descriptor, zeros, zeros.count, 0) == zeros.count else {
            // A partial write means that there was no space for the rest.
            throw LMDBError(code: errno == EDQUOT ? EDQUOT : ENOSPC)
        }
    }

    private static func create(_ file: String, mapSize: Int) throws(LMDBError) {
        var created: OpaquePointer?
        try LMDBError.check(mdb_env_create(&created))
        guard let handle = created else { throw LMDBError(code: ENOMEM) }
        defer { mdb_env_close(handle) }
        try LMDBError.check(mdb_env_set_mapsize(handle, mapSize))
        try LMDBError.checkOpening(mdb_env_open(handle, file, UInt32(MDB_NOSUBDIR | MDB_NOLOCK), 0o600))
        try LMDBGuard.closeOnExec(handle)
        var descriptor: mdb_filehandle_t = -1
        try LMDBError.check(mdb_env_get_fd(handle, &descriptor))
        guard fsync(descriptor) == 0 else { throw LMDBError(code: errno) }
    }
}
#endif
