import Glibc
import KVProtocols

/// The storage's system calls, with their errors as `StorageError`.
package enum Posix {
    /// The error that `errno` (or `number`) describes. `doing` completes "could not ...".
    static func error(_ doing: String, path: String, number: Int32 = errno) -> StorageError {
        let code: StorageError.Code
        let advice: String
        switch number {
        case ENOSPC, EDQUOT:
            code = .full
            advice = "the disk is full; free some space (servers resume automatically)"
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
        return StorageError(code, "cannot \(doing): \(advice)", cause: name(of: number), path: path)
    }

    /// Repeats a call for as long as a signal interrupts it.
    package static func retrying(_ call: () -> Int) -> Int {
        while true {
            let result = call()
            if result != -1 || errno != EINTR { return result }
        }
    }

    /// Opens a file without following a link at its end.
    static func open(_ path: String, _ flags: Int32, _ doing: String) throws(StorageError) -> Int32 {
        let descriptor = retrying { Int(posixOpen(path, flags | O_CLOEXEC | O_NOFOLLOW, 0o600)) }
        guard descriptor >= 0 else { throw error(doing, path: path) }
        return Int32(descriptor)
    }

    /// An error here has no consequences: everything that had to be durable was synced before.
    package static func close(_ descriptor: Int32) -> Int32 {
        Glibc.close(descriptor)
    }

    /// Makes the entries of a folder durable: new, renamed and removed names.
    static func syncFolder(_ path: String) throws(StorageError) {
        let descriptor = try open(path, O_RDONLY | O_DIRECTORY, "open the directory")
        defer { _ = close(descriptor) }
        guard fsync(descriptor) == 0 else { throw error("sync the directory", path: path) }
    }

    /// Makes the content of a file durable.
    static func syncContent(_ descriptor: Int32) -> Int32 {
        fdatasync(descriptor)
    }

    /// Reserves space for a file, so that a lack of it shows here and not in the middle of a frame. Returns 0 or the
    /// error number.
    static func allocate(_ descriptor: Int32, length: Int) -> Int32 {
        posix_fallocate(descriptor, 0, off_t(length))
    }

    /// Reads from `offset` until `buffer` is full or the file ends; returns the number of bytes.
    static func read(
        _ descriptor: Int32, at offset: Int, into buffer: UnsafeMutableRawBufferPointer, path: String
    ) throws(StorageError) -> Int {
        guard let base = buffer.baseAddress else { return 0 }
        var done = 0
        while done < buffer.count {
            let count = retrying { pread(descriptor, base + done, buffer.count - done, off_t(offset + done)) }
            guard count >= 0 else { throw error("read the file", path: path) }
            if count == 0 { break }
            done += count
        }
        return done
    }

    private static func posixOpen(_ path: String, _ flags: Int32, _ mode: mode_t) -> Int32 {
        Glibc.open(path, flags, mode)
    }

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
