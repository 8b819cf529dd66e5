package import FoundationEssentials
import Glibc
package import SystemPackage

/// All calls block, and throw an `Errno` on failure.
extension FileDescriptor {
    package static func open(reading path: String) throws -> FileDescriptor {
        try open(path, .readOnly, options: .closeOnExec)
    }

    /// Creates a temporary file that only its owner can read. The file is unlinked immediately, so that it disappears
    /// when it is closed.
    package static func temporary(in directory: String) throws -> FileDescriptor {
        var path = Array("\(directory)/.kv-temporary-XXXXXX".utf8CString)
        let descriptor = mkstemp(&path)
        guard descriptor >= 0, unlink(path) == 0 else { throw Errno(rawValue: errno) }
        return FileDescriptor(rawValue: descriptor)
    }

    /// Reads `limit` bytes, or fewer only at the end of the file.
    package func read(upTo limit: Int) throws -> [UInt8] {
        try [UInt8](unsafeUninitializedCapacity: limit) { buffer, filled in
            while filled < limit {
                let count = try read(into: UnsafeMutableRawBufferPointer(buffer.extracting(filled..<limit)))
                if count == 0 { return }
                filled += count
            }
        }
    }
}

extension Data {
    /// The first `limit` bytes of a file or pipe.
    package init(contentsOfFile path: String, limit: Int) throws {
        let file = try FileDescriptor.open(reading: path)
        self.init(try file.closeAfter { try file.read(upTo: limit) })
    }
}
