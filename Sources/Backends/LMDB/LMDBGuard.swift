#if LMDB
import CFaults
import CLMDB

import Glibc

/// Support for guarded LMDB calls (`kv_guarded_*` in `CLMDB/shim.h`). An unreadable disk block or a corrupt page would
/// crash an ordinary call with a signal. A guarded call returns `LMDBError.unreadable` instead.
enum LMDBGuard {
    /// The fault handler's thread-local key for guarded calls that only read.
    static let forReads = kv_faults_read_key()
    /// The fault handler's thread-local key for guarded calls that write.
    static let forWrites = kv_faults_write_key()

    /// Opens the environment, and protects its reader table against SIGBUS on a file system that is over quota. After
    /// such a fault, the handler detaches the table: it replaces the shared mapping with a private copy, and locks
    /// other processes out.
    static func open(_ environment: OpaquePointer, path: String, flags: Int32) throws(LMDBError) {
        kv_faults_protect_mapping("lock.mdb", 0)
        let detachedCountBefore = kv_faults_detached_mappings()
        let code = kv_guarded_open(forReads, environment, path, UInt32(flags))
        // LMDB returns `MDB_INVALID` for a file that it doesn't recognize. If the file is long enough for both meta
        // pages, treat it as a database with a corrupt header, not as another program's file.
        var status = stat()
        if code == MDB_INVALID, stat("\(path)/data.mdb", &status) == 0, status.st_size >= 8_192 {
            throw .inconsistentPages
        }
        try LMDBError.checkOpening(code)
        try closeOnExec(environment)
        // Fail if the reader table was detached while the environment was being opened. LMDB downgrades its file lock
        // at the end of `mdb_env_open`, so other processes would no longer be locked out.
        guard kv_faults_detached_mappings() == detachedCountBefore else { throw LMDBError(code: EDQUOT) }
    }

    /// Keeps child processes from inheriting the data file, which LMDB opens without close-on-exec.
    static func closeOnExec(_ environment: OpaquePointer?) throws(LMDBError) {
        var file: mdb_filehandle_t = -1
        try LMDBError.check(mdb_env_get_fd(environment, &file))
        guard fcntl(file, F_SETFD, FD_CLOEXEC) == 0 else { throw LMDBError(code: errno) }
    }

    /// Whether the first `count` bytes of `value`, which is in the memory map, can be read without a fault. The check
    /// loads the bytes into memory. They stay there long enough to be copied, unless the kernel reclaims their page in
    /// that short interval.
    static func canRead(_ value: MDB_val, atMost count: Int = .max) -> Bool {
        kv_guarded_look(forReads, value.mv_data, min(value.mv_size, count)) == MDB_SUCCESS
    }
}
#endif
