#if LMDB
import KVProtocols
import Synchronization

import Glibc

/// An LMDB directory's entry in the process-wide set of open directories. A process must not open an environment twice,
/// because closing one handle would release the file locks of the other.
struct LMDBDirectory: Sendable {
    private struct Identity: Hashable {
        var device: UInt64
        var inode: UInt64
    }

    private static let registered = Mutex<Set<Identity>>([])
    private let identity: Identity

    /// Registers the directory.
    /// - Throws: `.inUse` if it is already open, `.io` or `.readOnly` if it can't be used.
    init(registering path: String) throws(StorageError) {
        var status = stat()
        guard stat(path, &status) == 0, access(path, W_OK) == 0 else {
            throw LMDBError(code: errno).storageError("cannot open the directory", path: path)
        }
        let identity = Identity(device: UInt64(status.st_dev), inode: UInt64(status.st_ino))
        let readerTableIdentity = LMDBDirectory.readerTableIdentity(in: path)
        let didRegister = LMDBDirectory.registered.withLock { registered in
            if let readerTableIdentity, registered.contains(readerTableIdentity) { return false }
            return registered.insert(identity).inserted
        }
        guard didRegister else {
            throw StorageError(
                .inUse,
                """
                this process already has the directory open; close that backend first, or give each backend its \
                own directory
                """,
                path: path)
        }
        self.identity = identity
    }

    /// Syncs the directory, which makes its file names durable. LMDB syncs only the files' content.
    static func sync(_ path: String) throws(LMDBError) {
        let descriptor = Self.openDirectory(path)
        guard descriptor >= 0 else { throw LMDBError(code: errno) }
        defer { close(descriptor) }
        guard fsync(descriptor) == 0 else { throw LMDBError(code: errno) }
    }

    private static func openDirectory(_ path: String) -> Int32 {
        Glibc.open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
    }

    private static func readerTableIdentity(in path: String) -> Identity? {
        var status = stat()
        guard stat("\(path)/lock.mdb", &status) == 0 else { return nil }
        return Identity(device: UInt64(status.st_dev), inode: UInt64(status.st_ino))
    }

    /// Unregisters the directory of an environment that can't be closed. The reader table (`lock.mdb`) stays
    /// registered, so the directory can be opened again only after its files have been moved away.
    func abandon(_ path: String) {
        if let readerTableIdentity = LMDBDirectory.readerTableIdentity(in: path) {
            LMDBDirectory.registered.withLock { _ = $0.insert(readerTableIdentity) }
        }
        unregister()
    }

    func unregister() {
        LMDBDirectory.registered.withLock { _ = $0.remove(identity) }
    }
}
#endif
