package import FoundationEssentials
import Glibc
import KVSystem

/// An open file or pipe, which is closed when this object is released. All calls block, and throw a `POSIXError` on
/// failure.
package final class FileDescriptor {
    private let descriptor: Int32

    package init(reading path: String) throws {
        descriptor = open(path, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { throw POSIXError.fromErrno }
    }

    /// Creates a temporary file that only its owner can read. The file is unlinked immediately, so that it disappears
    /// with the process.
    package init(temporaryIn directory: String) throws {
        var path = Array("\(directory)/.kv-temporary-XXXXXX".utf8CString)
        descriptor = mkstemp(&path)
        guard descriptor >= 0, unlink(path) == 0 else { throw POSIXError.fromErrno }
    }

    deinit { if descriptor >= 0 { close(descriptor) } }

    /// Reads `limit` bytes, or fewer only at the end of the file.
    package func read(upTo limit: Int) throws -> [UInt8] {
        try [UInt8](unsafeUninitializedCapacity: limit) { buffer, filled in
            while filled < limit, let start = buffer.baseAddress {
                let count = Posix.retrying { Glibc.read(descriptor, start + filled, limit - filled) }
                guard count >= 0 else { throw POSIXError.fromErrno }
                if count == 0 { return }
                filled += count
            }
        }
    }

    /// Writes all bytes, without a sync.
    package func write(_ bytes: [UInt8]) throws {
        guard Terminal.writeAll(bytes, to: descriptor) else { throw POSIXError.fromErrno }
    }

    package func rewind() throws {
        guard lseek(descriptor, 0, SEEK_SET) == 0 else { throw POSIXError.fromErrno }
    }
}

extension Data {
    /// The first `limit` bytes of a file or pipe.
    package init(contentsOfFile path: String, limit: Int) throws {
        self.init(try FileDescriptor(reading: path).read(upTo: limit))
    }
}

extension POSIXError {
    fileprivate static var fromErrno: POSIXError { POSIXError(POSIXErrorCode(rawValue: errno) ?? .EIO) }
}
