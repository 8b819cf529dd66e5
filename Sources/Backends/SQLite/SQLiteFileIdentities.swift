#if SQLite
import KVProtocols

import Glibc

/// Detects that the database or its WAL was deleted or replaced. SQLite continues to commit to such a file, but the
/// commits are lost when the file is closed.
struct SQLiteFileIdentities {
    private var inodes: [(path: String, inode: ino_t)] = []

    /// Records the inode numbers. Both files must be open, so that the numbers are not reused.
    init(database file: String) throws(StorageError) {
        for path in [file, "\(file)-wal"] {
            var status = stat()
            guard stat(path, &status) == 0 else {
                throw SQLiteFiles.systemError(errno, "cannot open the database", path: path)
            }
            inodes.append((path, status.st_ino))
        }
    }

    /// - Throws: `.damaged` if either file was deleted or replaced.
    func requireUnchanged() throws(StorageError) {
        for (path, inode) in inodes {
            var status = stat()
            guard stat(path, &status) == 0 ? status.st_ino != inode : errno == ENOENT else { continue }
            throw StorageError(
                .damaged,
                "writes are not durable because a database file was deleted or replaced while in use; if there is no "
                    + "other replica, save a snapshot before stopping the node", path: path)
        }
    }
}
#endif
