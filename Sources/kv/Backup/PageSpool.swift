import KVEssentials
import KVProtocols
import KVSnapshot
import SystemPackage

/// Buffers the backup pages (batches of records) of one partition until its scan is complete: the first 32 MiB in
/// memory, and the rest in a temporary file.
///
/// The snapshot's output may be a pipe. Pages that were written to a pipe cannot be retracted if the scan has to
/// restart, and a slow pipe must not delay the scan.
final class PageSpool {
    private static let memoryLimitBytes = 32 << 20

    private let directory: String
    private var pagesInMemory: [[UInt8]] = []
    private var totalBytes = 0
    private var file: FileDescriptor?
    private var pageLengthsInFile: [Int] = []

    init(directory: String) { self.directory = directory }

    deinit { try? file?.close() }

    func append(_ page: [UInt8]) throws {
        totalBytes += page.count
        guard totalBytes > Self.memoryLimitBytes else { return pagesInMemory.append(page) }
        do {
            file = try file ?? .temporary(in: directory)
            try file?.writeAll(page)
        } catch {
            throw failure(error.reason)
        }
        pageLengthsInFile.append(page.count)
    }

    /// Adds the buffered records to a snapshot. Warns about each Redis database that a restore has paused.
    func write(to writer: inout SnapshotWriter) throws {
        try replay { page in
            for entry in try BackupPage(page).records() {
                try writer.add(entry.key, entry.record)
                guard RedisRecord.restoreID(inRoot: entry.record.value ?? []) != nil,
                    let record = RedisRecord(ImportEntry(entry)), record.role == .root
                else { continue }
                Output.note(
                    "warning: \(RedisRestore.displayName(record.database)) is being restored, so it is incomplete in this "
                        + "snapshot; finish the restore and save again")
            }
        }
    }

    func replay(_ body: ([UInt8]) throws -> Void) throws {
        for page in pagesInMemory { try body(page) }
        guard let file else { return }
        do { try file.seek(offset: 0, from: .start) } catch { throw failure(error.reason) }
        for length in pageLengthsInFile {
            let page: [UInt8]
            do { page = try file.read(upTo: length) } catch { throw failure(error.reason) }
            guard page.count == length else { throw failure("the file is truncated") }
            try body(page)
        }
    }

    private func failure(_ cause: String) -> CommandFailure {
        CommandFailure(
            .error,
            "cannot use a temporary file in \(directory): \(cause); pass --temp-dir with a directory that has space "
                + "for the largest partition")
    }
}
