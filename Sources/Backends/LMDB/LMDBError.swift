#if LMDB
import CLMDB
import KVProtocols

#if canImport(Glibc)
import Glibc
#else
import Darwin
#endif

/// A return code of LMDB: 0, an `MDB_...` constant, or an errno.
struct LMDBError: Error {
    var code: Int32

    /// The file is shorter than its root says. Reading a missing page would end the process (SIGBUS).
    static let cutOff = LMDBError(code: .min)

    /// See `LMDBPageCheck`.
    static let torn = LMDBError(code: .min + 1)

    static let deleted = LMDBError(code: .min + 2)
    static let staleTable = LMDBError(code: .min + 3)

    /// A block of the file can't be read, or a page made LMDB crash; see `LMDBGuard`.
    static let unreadable = LMDBError(code: kv_unreadable)

    /// Throws unless `code` is success.
    static func check(_ code: Int32) throws(LMDBError) {
        guard code == MDB_SUCCESS else { throw LMDBError(code: code) }
    }

    var isMapFull: Bool { code == MDB_MAP_FULL }
    var isUnreadable: Bool { code == kv_unreadable }
    var isDiskFull: Bool { [ENOSPC, EDQUOT, EFBIG].contains(code) }

    /// Whether only a corrupt file explains the code, given how this backend calls LMDB.
    var isCorruption: Bool {
        [
            MDB_CORRUPTED, MDB_PAGE_NOTFOUND, MDB_INCOMPATIBLE, MDB_CURSOR_FULL, MDB_PAGE_FULL, MDB_BAD_TXN,
            MDB_BAD_VALSIZE, MDB_KEYEXIST, MDB_NOTFOUND, MDB_MAP_RESIZED,
        ].contains(code)
    }

    /// The error that the contract prescribes.
    func storageError(_ doing: String, path: String) -> StorageError {
        let text = String(cString: mdb_strerror(code))
        switch code {
        case ENOSPC, EDQUOT:
            return StorageError(
                .full, "\(doing): the disk is full; free some space and go on, nothing is lost", cause: text, path: path
            )
        case EFBIG:
            return StorageError(
                .full,
                "\(doing): the file is as long as the limit allows; raise it (ulimit -f) and go on, nothing is lost",
                cause: text, path: path)
        case EROFS, EACCES, EPERM:
            return StorageError(
                .readOnly, "\(doing): the folder can't be written; check its owner, its mode and the mount",
                cause: text,
                path: path)
        case LMDBError.cutOff.code:
            return StorageError(
                .damaged,
                "data.mdb is shorter than its own records say: the file was cut off. Restore the folder, or "
                    + "empty it to let the node copy its data from the other replicas", path: path)
        case LMDBError.torn.code:
            return StorageError(
                .damaged,
                "the pages of data.mdb don't belong together: something changed them. Restore the folder, or empty it to "
                    + "let the node copy its data from the other replicas", path: path)
        case kv_unreadable:
            return StorageError(
                .damaged,
                "\(doing): a page of data.mdb is corrupt or unreadable; its records must come from another replica",
                path: path)
        case LMDBError.deleted.code:
            return StorageError(
                .damaged,
                "\(doing): data.mdb was deleted or replaced while in use; if there is no other replica, save a "
                    + "snapshot before stopping the node", path: path)
        case LMDBError.staleTable.code:
            return StorageError(
                .inUse, "\(doing): another program has an outdated lock.mdb open; stop that program", path: path)
        case _ where isCorruption:
            return StorageError(
                .damaged,
                "\(doing): the database file is damaged; restore the folder, or empty it to let the node copy "
                    + "its data from the other replicas", cause: text, path: path)
        case MDB_INVALID, MDB_VERSION_MISMATCH:
            return StorageError(
                .foreign, "\(doing): data.mdb was not written by this version of LMDB; use another folder", cause: text,
                path: path)
        case MDB_PANIC:
            return StorageError(
                .poisoned, "\(doing): an earlier commit failed; restart the node", cause: text, path: path)
        case MDB_READERS_FULL:
            return StorageError(
                .io, "\(doing): too many processes read this environment; end the others", cause: text, path: path)
        case MDB_TXN_FULL:
            return StorageError(.invalid, "\(doing): the batch is too large; split it", cause: text, path: path)
        case ENOMEM:
            return StorageError(
                .io, "\(doing): not enough memory or address space; raise the limit (ulimit -v)", cause: text,
                path: path)
        default:
            return StorageError(.io, doing, cause: "\(text) (\(code))", path: path)
        }
    }
}
#endif
