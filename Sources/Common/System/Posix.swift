import Glibc
import KVProtocols

/// Wrappers for the storage layer's system calls, which convert errors to `StorageError`.
package enum Posix {
    /// Converts `errno` (or `number`) to an error. `action` completes the message "cannot ...".
    static func error(_ action: String, path: String, number: Int32 = errno) -> StorageError {
        let code: StorageError.Code
        let advice: String
        switch number {
        case ENOSPC, EDQUOT:
            code = .full
            advice = "the disk is full; free some space"
        case EFBIG:
            code = .full
            advice = "the file size limit was reached; raise the limit (ulimit -f, LimitFSIZE)"
        case EROFS, EACCES, EPERM:
            code = .readOnly
            advice = "the directory is not writable; check its owner, mode and mount options"
        default:
            code = .io
            advice = String(cString: strerror(number))
        }
        return StorageError(code, "cannot \(action): \(advice)", cause: name(of: number), path: path)
    }

    /// Retries a call while it fails with `EINTR`.
    package static func retrying(_ call: () -> Int) -> Int {
        while true {
            let result = call()
            if result != -1 || errno != EINTR { return result }
        }
    }

    /// Waits for an exclusive lock, which lasts until the descriptor is closed. Does nothing on a file system that
    /// cannot lock the file.
    package static func waitForLock(_ descriptor: Int32) { _ = retrying { Int(flock(descriptor, LOCK_EX)) } }

    /// Opens a file. Fails if the last path component is a symbolic link.
    static func open(_ path: String, _ flags: Int32, _ action: String) throws(StorageError) -> Int32 {
        let descriptor = retrying { Int(posixOpen(path, flags | O_CLOEXEC | O_NOFOLLOW, 0o600)) }
        guard descriptor >= 0 else { throw error(action, path: path) }
        return Int32(descriptor)
    }

    /// Closes a descriptor. Callers can ignore an error, because everything that must be durable has already been
    /// synced.
    package static func close(_ descriptor: Int32) -> Int32 {
        Glibc.close(descriptor)
    }

    /// Makes a directory's entries durable, including creations, renames and removals.
    static func syncDirectory(_ path: String) throws(StorageError) {
        let descriptor = try open(path, O_RDONLY | O_DIRECTORY, "open the directory")
        defer { _ = close(descriptor) }
        guard fsync(descriptor) == 0 else { throw error("sync the directory", path: path) }
    }

    /// Makes the content of a file durable.
    static func syncData(_ descriptor: Int32) -> Int32 {
        fdatasync(descriptor)
    }

    /// Preallocates space for a file, so that a full disk is detected here and not in the middle of a journal frame.
    /// Returns 0 or the error number.
    static func allocate(_ descriptor: Int32, length: Int) -> Int32 {
        posix_fallocate(descriptor, 0, off_t(length))
    }

    /// Reads from `offset` until `buffer` is full or the file ends; returns the number of bytes.
    static func read(
        _ descriptor: Int32, at offset: Int, into buffer: UnsafeMutableRawBufferPointer, path: String
    ) throws(StorageError) -> Int {
        guard let base = buffer.baseAddress else { return 0 }
        var totalBytes = 0
        while totalBytes < buffer.count {
            let count = retrying {
                pread(descriptor, base + totalBytes, buffer.count - totalBytes, off_t(offset + totalBytes))
            }
            guard count >= 0 else { throw error("read the file", path: path) }
            if count == 0 { break }
            totalBytes += count
        }
        return totalBytes
    }

    private static func posixOpen(_ path: String, _ flags: Int32, _ mode: mode_t) -> Int32 {
        Glibc.open(path, flags, mode)
    }

    /// The symbolic name of an error number, for `StorageError.cause`.
    private static func name(of number: Int32) -> String {
        switch number {
        case ENOSPC: "ENOSPC"
        case EDQUOT: "EDQUOT"
        case EROFS: "EROFS"
        case EACCES: "EACCES"
        case EPERM: "EPERM"
        case EIO: "EIO"
        case ENOENT: "ENOENT"
        case EEXIST: "EEXIST"
        case ENOTDIR: "ENOTDIR"
        case EMFILE: "EMFILE"
        default: "errno \(number)"
        }
    }
}
