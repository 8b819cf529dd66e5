#if LMDB
import CLMDB
import KVProtocols

import Glibc

/// A return code of LMDB: 0, an `MDB_...` constant, or an errno.
struct LMDBError: Error {
    var code: Int32

    /// The file is shorter than its meta page specifies. Reading a missing page would crash the process (SIGBUS).
    static let truncated = LMDBError(code: .min)

    /// The pages contradict each other; see `LMDBPageCheck`.
    static let inconsistentPages = LMDBError(code: .min + 1)

    /// The file `data.mdb` was deleted or replaced while it was open.
    static let fileDeleted = LMDBError(code: .min + 2)
    /// The reader table in `lock.mdb` is out of date, and LMDB can't rebuild it because another process has it open.
    static let staleReaderTable = LMDBError(code: .min + 3)
    /// Only some bytes of a commit were written, which happens when space runs out.
    static let partialWrite = LMDBError(code: .min + 4)

    /// The file system does not support shared memory maps.
    static let noSharedMaps = LMDBError(code: .min + 5)

    /// A block of the file can't be read, or a page made LMDB crash; see `LMDBGuard`.
    static let unreadable = LMDBError(code: kv_unreadable)

    /// Throws unless `code` is success.
    static func check(_ code: Int32) throws(LMDBError) {
        guard code == MDB_SUCCESS else { throw LMDBError(code: code) }
    }

    /// Like `check`, for the result of `mdb_env_open`. The arguments of that call are valid, so `EINVAL` means that the
    /// file system rejected the memory map.
    static func checkOpening(_ code: Int32) throws(LMDBError) { try check(code == EINVAL ? noSharedMaps.code : code) }

    var isMapFull: Bool { code == MDB_MAP_FULL }
    var isUnreadable: Bool { code == kv_unreadable }
    var isDiskFull: Bool { [ENOSPC, EDQUOT, EFBIG].contains(code) }

    /// Whether the code indicates a corrupt file. Given how this backend calls LMDB, none of these codes can have
    /// another cause.
    var isCorruption: Bool {
        [
            MDB_CORRUPTED, MDB_PAGE_NOTFOUND, MDB_INCOMPATIBLE, MDB_CURSOR_FULL, MDB_PAGE_FULL, MDB_BAD_TXN,
            MDB_BAD_VALSIZE, MDB_KEYEXIST, MDB_NOTFOUND, MDB_MAP_RESIZED,
        ].contains(code)
    }

    /// Converts this error to the `StorageError` that the backend contract specifies.
    func storageError(_ action: String, path: String) -> StorageError {
        let text = String(cString: mdb_strerror(code))
        switch code {
        case ENOSPC, EDQUOT:
            return StorageError(
                .full, "\(action): the disk is full; free some space. No data was lost", cause: text, path: path
            )
        case EFBIG:
            return StorageError(
                .full,
                "\(action): the file size limit was reached; raise the limit (ulimit -f). No data was lost",
                cause: text, path: path)
        case EROFS, EACCES, EPERM:
            return StorageError(
                .readOnly, "\(action): the directory is not writable; check its owner, mode and mount options",
                cause: text,
                path: path)
        case ENODEV, LMDBError.noSharedMaps.code:
            return .sharedMappingUnsupported(cause: code == ENODEV ? text : "EINVAL", path: path)
        case LMDBError.truncated.code:
            return StorageError(
                .damaged,
                """
                data.mdb is truncated: it is shorter than its metadata specifies; restore the data directory, or \
                \(StorageError.rebuildAdvice)
                """, path: path)
        case LMDBError.inconsistentPages.code:
            return StorageError(
                .damaged,
                """
                data.mdb is corrupt: its pages are inconsistent; restore the data directory, or \
                \(StorageError.rebuildAdvice)
                """, path: path)
        case kv_unreadable:
            return StorageError(
                .damaged,
                "\(action): a page of data.mdb is corrupt or unreadable; its records must come from another replica",
                path: path)
        case LMDBError.fileDeleted.code:
            return StorageError(
                .damaged,
                "\(action): data.mdb was deleted or replaced while in use; if there is no other replica, save a "
                    + "snapshot before stopping the node", path: path)
        case LMDBError.staleReaderTable.code:
            return StorageError(
                .inUse, "\(action): another process has an outdated lock.mdb open; stop that process", path: path)
        case _ where isCorruption:
            return StorageError(
                .damaged,
                """
                \(action): the database file is corrupt; restore the data directory, or \(StorageError.rebuildAdvice)
                """, cause: text, path: path)
        case MDB_INVALID, MDB_VERSION_MISMATCH:
            return StorageError(
                .foreign, "\(action): data.mdb was not written by this version of LMDB; use another directory",
                cause: text,
                path: path)
        case MDB_PANIC:
            return StorageError(
                .poisoned, "\(action): an earlier commit failed; restart the node", cause: text, path: path)
        case MDB_READERS_FULL:
            return StorageError(
                .io, "\(action): the LMDB reader table is full; stop other processes that read this environment",
                cause: text, path: path)
        case MDB_TXN_FULL:
            return StorageError(.invalid, "\(action): the batch is too large; split it", cause: text, path: path)
        case ENOMEM:
            return StorageError(
                .io, "\(action): not enough memory or address space; raise the limit (ulimit -v)", cause: text,
                path: path)
        default:
            return StorageError(.io, action, cause: "\(text) (\(code))", path: path)
        }
    }
}
#endif
