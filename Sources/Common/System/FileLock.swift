import Glibc
import KVProtocols

/// A file that is locked with `flock`, and contains the holder's process ID.
///
/// Safe as `@unchecked Sendable`, because `descriptor` changes only in `release`, whose calls cannot overlap. One call
/// is made when the storage stops, and the other in `deinit`, when no other reference exists. Calls after the first do
/// nothing.
package final class FileLock: StorageLock, @unchecked Sendable {
    private var descriptor: Int32

    /// Takes the lock without waiting, and creates the file (mode 0600) if it is missing.
    /// - Parameter conflictMessage: builds the message of the `.inUse` error from the holder's process ID.
    package init(_ path: String, conflictMessage: (String) -> String) throws(StorageError) {
        descriptor = try Posix.open(path, O_RDWR | O_CREAT, "open the lock file")
        guard flock(descriptor, LOCK_EX | LOCK_NB) == 0 else {
            let errorNumber = errno
            guard errorNumber == EWOULDBLOCK else {
                throw Posix.error("lock the file", path: path, number: errorNumber)
            }
            let holder = try FileLock.readHolderID(descriptor, path: path)
            throw StorageError(.inUse, conflictMessage(holder.isEmpty ? "(unknown)" : holder), path: path)
        }
        try writeHolderID(path)
    }

    /// Writes this process's ID to the lock file. The old content is overwritten before the file is truncated, because
    /// on a full disk an emptied file could not grow again. If there is no space or the block is bad, the file is left
    /// empty, but the lock still works.
    private func writeHolderID(_ path: String) throws(StorageError) {
        let text = Array("\(getpid())\n".utf8)
        let isWritten = pwrite(descriptor, text, text.count, 0) == text.count
        guard isWritten || [ENOSPC, EDQUOT, EIO].contains(errno) else {
            throw Posix.error("write the lock file", path: path)
        }
        guard ftruncate(descriptor, isWritten ? off_t(text.count) : 0) == 0 else {
            throw Posix.error("write the lock file", path: path)
        }
    }

    deinit { release() }

    package func release() {
        guard descriptor >= 0 else { return }
        // Unlock explicitly: a child process that another thread is spawning has a duplicate of the descriptor, which
        // would keep the lock.
        _ = flock(descriptor, LOCK_UN)
        _ = Posix.close(descriptor)
        descriptor = -1
    }

    private static func readHolderID(_ descriptor: Int32, path: String) throws(StorageError) -> String {
        let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: 64, alignment: 1)
        defer { buffer.deallocate() }
        let count = try Posix.read(descriptor, at: 0, into: buffer, path: path)
        return String(decoding: buffer[..<count], as: UTF8.self).filter { $0.isNumber }
    }
}
