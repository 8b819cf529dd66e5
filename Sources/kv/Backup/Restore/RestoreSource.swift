import KVEssentials
import KVSnapshot
import SystemPackage

/// Reads the frames (batches of records) of a snapshot. A pipe can be read only once, unless its remainder is spooled
/// to a temporary file.
final class RestoreSource {
    private final class ByteSource {
        let input: SnapshotInput
        var spool: FileDescriptor?

        init(_ input: SnapshotInput) { self.input = input }

        deinit { try? spool?.close() }

        func read(_ count: Int) throws -> [UInt8] {
            try spool?.read(upTo: count) ?? input.read(count)
        }
    }

    private let byteSource: ByteSource
    private let directory: String
    private var reader: SnapshotReader
    /// The point to which a spooled pipe rewinds: the last frame that was read from the pipe, and the reader's state
    /// after that frame.
    private var rewindPoint: (frame: [SnapshotRecord], reader: SnapshotReader)?
    private var replayedFrame: [SnapshotRecord]?

    init(_ input: SnapshotInput, temporaryDirectory: String) throws {
        byteSource = ByteSource(input)
        directory = temporaryDirectory
        reader = try SnapshotReader(read: byteSource.read)
    }

    var head: SnapshotHead { reader.head }
    /// The snapshot's trailer; `nil` until the current pass has verified the whole snapshot.
    var trailer: SnapshotEnd? { reader.end }
    var canRewind: Bool { rewindPoint != nil || byteSource.input.canRewind }

    func next() throws -> [SnapshotRecord]? { try replayedFrame.take() ?? reader.next() }

    func rewind() throws {
        guard let rewindPoint, let spool = byteSource.spool else {
            try byteSource.input.rewind()
            reader = try SnapshotReader(read: byteSource.read)
            return
        }
        try spool.seek(offset: 0, from: .start)
        (replayedFrame, reader) = (rewindPoint.frame, rewindPoint.reader)
    }

    /// Spools the rest of a pipe to a temporary file, so that `rewind` can return to `frame`, which must be the last
    /// frame that was read.
    func makeRewindable(from frame: [SnapshotRecord] = []) throws {
        guard !canRewind else { return }
        let spool: FileDescriptor
        do { spool = try .temporary(in: directory) } catch { throw failure(error.reason) }
        while case let bytes = try byteSource.input.read(1 << 20), !bytes.isEmpty {
            do { try spool.writeAll(bytes) } catch { throw failure(error.reason) }
        }
        (byteSource.spool, rewindPoint) = (spool, (frame, reader))
        try rewind()
    }

    private func failure(_ cause: String) -> CommandFailure {
        CommandFailure(
            .error,
            "cannot use a temporary file in \(directory): \(cause); pass --temp-dir with a directory that has space "
                + "for the snapshot")
    }
}
