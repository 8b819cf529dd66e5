import CFileSystem
import Glibc
import KVProtocols

/// An open regular file, which is closed when the value goes out of scope.
struct OpenFile: ~Copyable {
    /// The extended attribute with the 38 bytes of the record's header.
    static let headerAttribute = KeyFileAttribute.header.rawValue
    /// The extended attribute that holds the key if the file's name is a hash.
    static let keyAttribute = "user.kv.key"

    private let descriptor: Int32
    /// The path of the file's directory, for errors. Callers that know the file's name append it.
    let directoryPath: String

    init(descriptor: Int32, directoryPath: String) {
        self.descriptor = descriptor
        self.directoryPath = directoryPath
    }

    deinit { close(descriptor) }

    /// The length in bytes.
    /// - Throws: `.damaged` if this is not a regular file.
    func length() throws(StorageError) -> Int {
        var status = stat()
        guard fstat(descriptor, &status) == 0 else { throw .system(errno, "cannot read a file", path: directoryPath) }
        guard status.st_mode & S_IFMT == S_IFREG else {
            throw StorageError(.damaged, "the path is not a regular file; remove it", path: directoryPath)
        }
        return Int(status.st_size)
    }

    /// Reads the entire file, which is expected to have `count` bytes.
    /// - Parameter limit: the size of the read buffer. To detect a longer file, pass more than `count`.
    /// - Returns: `nil` if the number of bytes read is not `count`.
    func read(_ count: Int, bufferSize limit: Int) throws(StorageError) -> [UInt8]? {
        var code: Int32 = 0
        let bytes: [UInt8]
        if limit <= OpenFile.maximumStackReadBytes {
            // Copying a buffer into an array costs a third as much as filling the array in a closure, which needs a
            // type lookup at run time.
            bytes = withUnsafeTemporaryAllocation(byteCount: limit, alignment: 8) { buffer in
                Array(UnsafeRawBufferPointer(rebasing: buffer[..<fill(buffer, count, &code)]))
            }
        } else {
            bytes = [UInt8](unsafeUninitializedCapacity: limit) { buffer, filled in
                filled = fill(UnsafeMutableRawBufferPointer(buffer), count, &code)
            }
        }
        guard code == 0 else { throw .system(code, "cannot read a file", path: directoryPath) }
        return bytes.count == count ? bytes : nil
    }

    /// The length in bytes up to which reads use a buffer on the stack.
    private static let maximumStackReadBytes = 4096

    /// Reads until the buffer has `count` bytes or the file ends. On failure, stores `errno` in `code`.
    /// - Returns: the number of bytes read.
    private func fill(_ buffer: UnsafeMutableRawBufferPointer, _ count: Int, _ code: inout Int32) -> Int {
        var filled = 0
        // Call `read` even if `count` is zero, to detect that the file of an empty value has grown.
        while filled < max(count, 1) {
            let bytesRead = Self.read(descriptor, UnsafeMutableRawBufferPointer(rebasing: buffer[filled...]))
            if bytesRead < 0, errno == EINTR { continue }
            if bytesRead < 0 { code = errno }
            guard bytesRead > 0 else { break }
            filled += bytesRead
        }
        return filled
    }

    private static func read(_ descriptor: Int32, _ buffer: UnsafeMutableRawBufferPointer) -> Int {
        Glibc.read(descriptor, buffer.baseAddress, buffer.count)
    }

    /// Writes all of `bytes` at the current file offset.
    func write(_ bytes: [UInt8]) throws(StorageError) {
        var written = 0
        while written < bytes.count {
            let bytesWritten = bytes.withUnsafeBytes {
                Self.write(descriptor, UnsafeRawBufferPointer(rebasing: $0[written...]))
            }
            if bytesWritten < 0, errno == EINTR { continue }
            guard bytesWritten >= 0 else { throw .system(errno, "cannot write a file", path: directoryPath) }
            written += bytesWritten
        }
    }

    /// Truncates the file to `length` bytes.
    func truncate(at length: Int) throws(StorageError) {
        while ftruncate(descriptor, off_t(length)) != 0 {
            guard errno == EINTR else { throw .system(errno, "cannot truncate a file", path: directoryPath) }
        }
    }

    private static func write(_ descriptor: Int32, _ bytes: UnsafeRawBufferPointer) -> Int {
        Glibc.write(descriptor, bytes.baseAddress, bytes.count)
    }

    /// The bytes of an extended attribute of at most `limit` bytes; `nil` when there is none.
    func attribute(_ name: String, limit: Int) throws(StorageError) -> [UInt8]? {
        var code: Int32 = 0
        let bytes = [UInt8](unsafeUninitializedCapacity: limit) { buffer, filled in
            let size = fgetxattr(descriptor, name, buffer.baseAddress, limit)
            if size >= 0 { filled = size } else { code = errno }
        }
        if code == 0 { return bytes }
        if OpenFile.isMissingAttribute(code) { return nil }
        throw .system(code, "cannot read an extended attribute", path: directoryPath)
    }

    /// The record's header; `nil` if it is missing or malformed.
    func header() throws(StorageError) -> RecordHeader? {
        try withUnsafeTemporaryAllocation(
            byteCount: RecordHeader.length, alignment: 8
        ) { buffer throws(StorageError) in
            let size = fgetxattr(descriptor, OpenFile.headerAttribute, buffer.baseAddress, buffer.count)
            if size == buffer.count { return RecordHeader(UnsafeRawBufferPointer(buffer)) }
            if size >= 0 || OpenFile.isMissingAttribute(errno) { return nil }
            throw .system(errno, "cannot read an extended attribute", path: directoryPath)
        }
    }

    /// Whether the error from reading an attribute means that the attribute is missing, or is too long for the backend
    /// to have written it.
    private static func isMissingAttribute(_ code: Int32) -> Bool {
        code == ENODATA || code == ERANGE
    }

    func setHeader(_ header: RecordHeader) throws(StorageError) {
        try withUnsafeTemporaryAllocation(
            byteCount: RecordHeader.length, alignment: 8
        ) { buffer throws(StorageError) in
            header.write(to: buffer)
            let result = fsetxattr(descriptor, OpenFile.headerAttribute, buffer.baseAddress, buffer.count, 0)
            guard result == 0 else { throw .system(errno, "cannot write an extended attribute", path: directoryPath) }
        }
    }

    func setAttribute(_ name: String, _ bytes: [UInt8]) throws(StorageError) {
        let result = fsetxattr(descriptor, name, bytes, bytes.count, 0)
        guard result == 0 else { throw .system(errno, "cannot write an extended attribute", path: directoryPath) }
    }

    /// Starts writeback without waiting for it. If many files are to be synced, the first `sync` then commits the file
    /// system's journal for all of them. This is a hint: only `sync` guarantees durability and reports errors.
    func startWriteback() {
        _ = sync_file_range(descriptor, 0, 0, UInt32(KV_SYNC_FILE_RANGE_WRITE))
    }

    /// Makes the content, attributes and length durable.
    /// - Returns: the error number; 0 for success. A failed sync must never be retried.
    func sync() -> Int32 { OpenFile.sync(descriptor) }

    /// Calls `fsync` on the descriptor.
    /// - Returns: the error number; 0 for success.
    static func sync(_ descriptor: Int32) -> Int32 {
        while fsync(descriptor) != 0 {
            // Only `EINTR` is safe to retry: an interrupted call did nothing, so it does not mean that a write failed.
            if errno != EINTR { return errno }
        }
        return 0
    }
}

extension StorageError {
    /// Converts the error of a failed system call to the error that the backend contract specifies.
    static func system(_ code: Int32, _ action: String, path: String) -> StorageError {
        let cause = String(cString: strerror(code))
        switch code {
        case ENOSPC, EDQUOT:
            return StorageError(
                .full, "\(action): the disk is full or has no inodes left; free some space or inodes. No data was lost",
                cause: cause,
                path: path)
        case EFBIG:
            return StorageError(
                .full, "\(action): the file size limit was reached; raise the limit (ulimit -f, LimitFSIZE)",
                cause: cause,
                path: path)
        case EROFS, EACCES, EPERM:
            return StorageError(
                .readOnly, "\(action): permission denied; check the directory's owner, mode and mount options",
                cause: cause,
                path: path)
        case EMFILE, ENFILE:
            return StorageError(
                .io, "\(action): too many open files; raise the limit (ulimit -n)", cause: cause, path: path)
        case ENOTSUP:
            return StorageError(
                .unsupported,
                """
                \(action): this file system does not support user extended attributes; put the directory on ext4, \
                XFS or Btrfs, or use the sqlite or lmdb backend
                """, cause: cause, path: path)
        default:
            return StorageError(.io, action, cause: cause, path: path)
        }
    }
}
