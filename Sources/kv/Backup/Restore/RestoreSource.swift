import Foundation
import KVSnapshot

/// The frames of a snapshot. A pipe can be read only once, unless its remainder is kept in a temporary file.
final class RestoreSource {
    private final class Feed {
        let input: SnapshotInput
        var spool: FileHandle?

        init(_ input: SnapshotInput) { self.input = input }

        func read(_ count: Int) throws -> [UInt8] {
            guard let spool else { return try input.read(count) }
            return Array(try spool.read(upToCount: count) ?? Data())
        }
    }

    private let feed: Feed
    private let directory: String
    private var reader: SnapshotReader
    /// The last frame that was read from the pipe, and the reader's state after it.
    private var start: (frame: [SnapshotRecord], reader: SnapshotReader)?
    private var pending: [SnapshotRecord]?

    init(_ input: SnapshotInput, temporaryDirectory: String) throws {
        (feed, directory) = (Feed(input), temporaryDirectory)
        reader = try SnapshotReader(read: feed.read)
    }

    var head: SnapshotHead { reader.head }
    /// `nil` until the current pass has verified the whole snapshot.
    var end: SnapshotEnd? { reader.end }
    var canRewind: Bool { start != nil || feed.input.canRewind }

    func next() throws -> [SnapshotRecord]? { try pending.take() ?? reader.next() }

    func rewind() throws {
        guard let start, let spool = feed.spool else {
            try feed.input.rewind()
            reader = try SnapshotReader(read: feed.read)
            return
        }
        try spool.seek(toOffset: 0)
        (pending, reader) = (start.frame, start.reader)
    }

    /// Lets `rewind` return to `frame`, which must be the last one that was read.
    func keep(from frame: [SnapshotRecord] = []) throws {
        guard !canRewind else { return }
        var path: [CChar] = Array("\(directory)/.kv-snapshot-XXXXXX".utf8CString)
        let descriptor: Int32 = mkstemp(&path)
        guard descriptor >= 0, unlink(path) == 0 else { throw failure(String(cString: strerror(errno))) }
        let spool = FileHandle(fileDescriptor: descriptor, closeOnDealloc: true)
        while case let bytes = try feed.input.read(1 << 20), !bytes.isEmpty {
            do { try spool.write(contentsOf: bytes) } catch { throw failure(error.localizedDescription) }
        }
        (feed.spool, start) = (spool, (frame, reader))
        try rewind()
    }

    private func failure(_ cause: String) -> CommandFailure {
        CommandFailure(
            .error,
            "cannot use a temporary file in \(directory): \(cause); pass --temp-dir with a directory that has space "
                + "for the snapshot")
    }
}
