import KVEssentials
import KVSnapshot
import SystemPackage

/// Reads the frames (batches of records) of a snapshot, any number of times. A pipe is spooled to a temporary file.
final class RestoreSource {
    private let input: SnapshotInput
    private let spool: FileDescriptor?
    private let report: (TransferEvent) -> Void
    private var reader: SnapshotReader
    private var hasReturnedRecords = false

    init(_ input: SnapshotInput, temporaryDirectory: String, report: @escaping (TransferEvent) -> Void) throws {
        self.report = report
        self.input = input
        let spool: FileDescriptor? = input.canRewind ? nil : try Self.spool(input, in: temporaryDirectory, report)
        self.spool = spool
        reader = try Self.open(input, spool)
    }

    deinit { try? spool?.close() }

    var head: SnapshotHead { reader.head }
    /// The checksum of the keys and values; 0 until the current pass has verified the whole snapshot.
    var content: UInt64 { reader.end?.content ?? 0 }

    func next() throws -> [SnapshotRecord]? {
        // The reader passes over a whole file in format 2 before it returns any record for the caller to count.
        let isFirst: Bool = !exchange(&hasReturnedRecords, with: true)
        reader.progress = { [report] in if isFirst { report(.loaded(bytes: $0)) } }
        defer { if isFirst { report(.progressEnded) } }
        return try reader.next()
    }

    func rewind() throws { (reader, hasReturnedRecords) = (try Self.open(input, spool), false) }

    private static func open(_ input: SnapshotInput, _ spool: FileDescriptor?) throws -> SnapshotReader {
        try spool.map { try SnapshotReader(rewinding: $0, read: $0.read(upTo:)) } ?? input.reader()
    }

    private static func spool(_ input: SnapshotInput, in directory: String, _ report: (TransferEvent) -> Void) throws
        -> FileDescriptor
    {
        func failure(_ cause: String) -> TransferError {
            TransferError(
                .error,
                "cannot use a temporary file in \(directory): \(cause); pass --temp-dir with a directory that has "
                    + "space for the snapshot")
        }
        let spool: FileDescriptor
        do { spool = try .temporary(in: directory) } catch { throw failure(error.reason) }
        defer { report(.progressEnded) }
        var length = 0
        do {
            while case let bytes = try input.read(1 << 20), !bytes.isEmpty {
                do { length += try spool.writeAll(bytes) } catch { throw failure(error.reason) }
                report(.loaded(bytes: length))
            }
        } catch {
            try? spool.close()
            throw error
        }
        return spool
    }
}
