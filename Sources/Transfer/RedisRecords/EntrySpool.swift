import FoundationEssentials
import Glibc
import KVProtocols
import SystemPackage

/// Holds entries in a temporary file until they are read back once, in the same order.
final class EntrySpool: ImportSource {
    private static let headerBytes: Int = 24

    private let directory: String = ProcessEnvironment.temporaryDirectory
    private var file: UnsafeMutablePointer<FILE>?
    private var unreadCount: Int = 0
    private var isReading: Bool = false

    deinit { if let file { fclose(file) } }

    func append(_ entry: ImportEntry) throws {
        let file: UnsafeMutablePointer<FILE> = try file ?? createFile()
        self.file = file
        let header: [UInt64] = [UInt64(entry.key.bytes.count), UInt64(entry.value.count), entry.expiresAt]
        let bytes: [UInt8] = header.withUnsafeBytes { Array($0) } + entry.key.bytes + entry.value
        guard fwrite(bytes, 1, bytes.count, file) == bytes.count else { throw fileError }
        unreadCount += 1
    }

    func next() throws -> ImportItem? {
        guard let file, unreadCount > 0 else { return nil }
        guard isReading || fflush(file) == 0 && fseek(file, 0, SEEK_SET) == 0 else { throw fileError }
        (isReading, unreadCount) = (true, unreadCount - 1)
        let header: [UInt64] = try read(Self.headerBytes, from: file).withUnsafeBytes { bytes in
            (0..<3).map { bytes.loadUnaligned(fromByteOffset: 8 * $0, as: UInt64.self) }
        }
        let key: Key = Key(unchecked: try read(Int(header[0]), from: file))
        return .entry(
            ImportEntry(key: key, value: try read(Int(header[1]), from: file), expiresAt: header[2]), warning: nil)
    }

    private func read(_ count: Int, from file: UnsafeMutablePointer<FILE>) throws -> [UInt8] {
        var bytes: [UInt8] = Array(repeating: 0, count: count)
        guard count == 0 || fread(&bytes, 1, count, file) == count else { throw fileError }
        return bytes
    }

    /// Creates the file, which only its owner can read. It is unlinked immediately, so that it disappears with the
    /// process.
    private func createFile() throws -> UnsafeMutablePointer<FILE> {
        var path: [CChar] = Array("\(directory)/.kv-import-XXXXXX".utf8CString)
        let descriptor: Int32 = mkstemp(&path)
        guard descriptor >= 0, unlink(path) == 0, let file = fdopen(descriptor, "w+") else { throw fileError }
        return file
    }

    private var fileError: TransferError {
        TransferError(
            .error,
            "cannot use a temporary file in \(directory): \(Errno(rawValue: errno)); set TMPDIR to a "
                + "directory that has space for the Redis databases in the input")
    }
}
