import KVEssentials
import KVSnapshot
import SystemPackage

/// Temporary space: the first bytes in memory, and the rest in a file that disappears with the process.
final class Spool: SnapshotStorage {
    private let directory: String
    private let memoryBytes: Int
    /// How the user chooses another directory.
    private let setting: String
    private let memory = MemoryStorage()
    /// The offset of the file's first byte.
    private var fileStart = 0
    private var end = 0
    private var file: FileDescriptor?

    init(in directory: String, memoryBytes: Int = 32 << 20, setting: String = "--temp-dir") {
        self.setting = setting
        self.directory = directory
        self.memoryBytes = memoryBytes
    }

    deinit { try? file?.close() }

    func append(_ bytes: [UInt8]) throws -> Range<Int> {
        let range: Range<Int> = end..<end + bytes.count
        if range.upperBound <= memoryBytes {
            fileStart = memory.append(bytes).upperBound
        } else {
            do {
                file = try file ?? .temporary(in: directory)
                try file?.writeAll(toAbsoluteOffset: Int64(end - fileStart), bytes)
            } catch {
                throw failure(error.reason)
            }
        }
        end = range.upperBound
        return range
    }

    func read(_ range: Range<Int>) throws -> [UInt8] {
        guard let file, range.upperBound > fileStart else { return memory.read(range) }
        let bytes: [UInt8]
        do {
            try file.seek(offset: Int64(range.lowerBound - fileStart), from: .start)
            bytes = try file.read(upTo: range.count)
        } catch {
            throw failure(error.reason)
        }
        guard bytes.count == range.count else { throw failure("the file is truncated") }
        return bytes
    }

    private func failure(_ cause: String) -> TransferError {
        TransferError(
            .error,
            "cannot use a temporary file in \(directory): \(cause); use \(setting) to choose a directory with "
                + "enough free space")
    }
}
