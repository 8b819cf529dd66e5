import KVProtocols

/// The result of opening a journal: the segments still in use. `init` passes every entry that the backend lacks to a
/// closure, in order.
///
/// Reading stops at the first incomplete or invalid frame. That frame is the end of the journal if nothing was
/// acknowledged after it. Otherwise the journal is corrupt, which is reported and never skipped.
///
/// Corruption is mistaken for a write torn by a power failure in only two cases: the corruption affects the journal's
/// very last write, or everything after some point was zeroed. No later frame then proves that the data was once
/// intact. In those cases, the recovered position is lower than a position that this node reported before. The
/// controller detects the loss, because `NodeStorage.durablePosition` otherwise never decreases.
struct JournalRecovery {
    let files: JournalDirectory
    let directoryID: UInt64
    private(set) var segments: [JournalSegment] = []
    private(set) var spares: [JournalSpare] = []
    private(set) var nextSegmentNumber: UInt64 = 1
    /// The position of the last entry ever made durable in this data directory.
    private(set) var lastPosition: UInt64

    /// Reads the journal.
    /// - Parameters:
    ///   - flushedPosition: the position up to which the backend has every entry; `nil` for a backend that is not
    ///     durable, whose journal may begin anywhere.
    ///   - onEntry: called with the position and the content of each entry after `flushedPosition`.
    /// - Throws: `.damaged`, `.foreign` if the journal belongs to another data directory or has an unsupported format,
    ///   or the errors of reading files and of `onEntry`.
    init(
        files: JournalDirectory, directoryID: UInt64, segmentBytes: Int, flushedPosition: UInt64?,
        onEntry: (UInt64, JournalEntry) throws(StorageError) -> Void
    ) throws(StorageError) {
        self.files = files
        self.directoryID = directoryID
        lastPosition = flushedPosition ?? 0
        let numbers = try classifyFiles(try files.names(), segmentBytes: segmentBytes)
        guard let lastNumber = numbers.last else {
            guard (flushedPosition ?? 0) == 0 else { throw Journal.corruptionError("every segment is missing") }
            return
        }
        guard lastNumber <= SegmentHeader.maxNumberOrPosition else {
            throw Journal.corruptionError("a segment has an invalid name", path: "segment-\(hexadecimal(lastNumber))")
        }
        nextSegmentNumber = lastNumber + 1
        var nextPosition: UInt64?
        for number in numbers {
            nextPosition = try readSegment(
                number, isLast: number == lastNumber, nextPosition: nextPosition, flushedPosition: flushedPosition ?? 0,
                isBackendDurable: flushedPosition != nil,
                onEntry: onEntry)
        }
        lastPosition = (nextPosition ?? 1) - 1
        guard lastPosition >= flushedPosition ?? 0 else {
            throw Journal.corruptionError("it ends before the backend's checkpoint")
        }
    }

    /// Adopts the reusable spare files, deletes the other spare files, and returns the numbers of the segments in
    /// ascending order.
    private mutating func classifyFiles(_ names: [String], segmentBytes: Int) throws(StorageError) -> [UInt64] {
        for name in names.sorted() where name.hasPrefix("spare-") {
            let file = try files.open(name)
            let fits = file.length == segmentBytes
            file.close()
            if fits && spares.count < 2 { spares.append(JournalSpare(name: name)) } else { try files.remove(name) }
        }
        // The names of spare files must be durable before the files get a new header, see `Journal.release`.
        if !spares.isEmpty { try files.sync() }
        return names.compactMap(SegmentHeader.number(of:)).sorted()
    }

    /// Reads one segment, and returns the position at which the next segment must start.
    private mutating func readSegment(
        _ number: UInt64, isLast: Bool, nextPosition: UInt64?, flushedPosition: UInt64, isBackendDurable: Bool,
        onEntry: (UInt64, JournalEntry) throws(StorageError) -> Void
    ) throws(StorageError) -> UInt64 {
        let name = "segment-\(hexadecimal(number))"
        let file = try files.open(name)
        let header = try Self.readHeader(file, name)
        guard header.directoryID == directoryID else {
            throw StorageError(.foreign, "the journal belongs to another data directory", path: name)
        }
        guard header.number == number else {
            throw Journal.corruptionError("a segment's name does not match its header", path: name)
        }
        guard file.length >= header.fileLength else {
            throw Journal.corruptionError("a segment is truncated", path: name)
        }
        // A gap is harmless only if the backend has all entries in the gap.
        let expected =
            nextPosition ?? (isBackendDurable ? min(header.firstPosition, flushedPosition + 1) : header.firstPosition)
        guard header.firstPosition >= expected else { throw Journal.corruptionError("segments overlap", path: name) }
        guard header.firstPosition == expected || (isBackendDurable && header.firstPosition <= flushedPosition + 1)
        else {
            // The journal releases entries only after the backend has stored them. If the first entries are gone and
            // the backend has none, the backend has therefore lost its data.
            if isBackendDurable, nextPosition == nil, flushedPosition == 0 { throw Self.missingDatabaseError }
            throw Journal.corruptionError("entries \(expected) to \(header.firstPosition - 1) are missing", path: name)
        }
        var segment = JournalSegment(
            header: header, file: file, lastPosition: header.firstPosition - 1, endOffset: SegmentHeader.length)
        if !header.isCleanStop {
            try Self.readFrames(&segment, isLast: isLast, flushedPosition: flushedPosition, onEntry: onEntry)
        }
        segments.append(segment)
        return segment.lastPosition + 1
    }

    private static let missingDatabaseError = StorageError(
        .damaged,
        "the backend has none of this node's data: its database file is missing or was replaced, or its options name "
            + "another store; restore the file or the options, or \(StorageError.rebuildAdvice)")

    /// Reads from the start of the file. An unreadable block may hold acknowledged entries, so it is reported as
    /// corruption.
    private static func load(
        _ file: any StorageFile, _ name: String, into buffer: UnsafeMutableRawBufferPointer
    ) throws(StorageError) -> Int {
        do {
            return try file.read(at: 0, into: buffer)
        } catch  where error.cause == "EIO" {
            throw Journal.corruptionError("a disk block is unreadable", path: name)
        }
    }

    private static func readHeader(_ file: any StorageFile, _ name: String) throws(StorageError) -> SegmentHeader {
        let block = UnsafeMutableRawBufferPointer.allocate(byteCount: SegmentHeader.length, alignment: 16)
        defer { block.deallocate() }
        let length = try load(file, name, into: block)
        return try SegmentHeader(UnsafeRawBufferPointer(rebasing: block[..<length]), path: name)
    }

    private static func readFrames(
        _ segment: inout JournalSegment, isLast: Bool, flushedPosition: UInt64,
        onEntry: (UInt64, JournalEntry) throws(StorageError) -> Void
    ) throws(StorageError) {
        let memory = UnsafeMutableRawBufferPointer.allocate(byteCount: segment.file.length, alignment: 16)
        defer { memory.deallocate() }
        let length = try load(segment.file, segment.header.name, into: memory)
        let bytes = UnsafeRawBufferPointer(rebasing: memory[..<length])
        let name = segment.header.name
        let salt = segment.header.salt
        while let frame = StoredFrame(bytes, at: segment.endOffset, salt: salt),
            frame.firstPosition == segment.lastPosition + 1
        {
            try decode(frame, flushedPosition: flushedPosition, path: name, onEntry: onEntry)
            segment.lastPosition = frame.lastPosition
            segment.endOffset += frame.length
        }
        guard isLast else { return }
        let position = segment.lastPosition + 1
        try requireNoCorruption(bytes, from: segment.endOffset, salt: salt, position: position, path: name)
        try makeDurable(segment.file, bytes, upTo: segment.endOffset, isNeeded: position > flushedPosition + 1)
    }

    private static func decode(
        _ frame: StoredFrame, flushedPosition: UInt64, path: String,
        onEntry: (UInt64, JournalEntry) throws(StorageError) -> Void
    ) throws(StorageError) {
        guard frame.lastPosition > flushedPosition else { return }
        var reader = ByteReader(frame.payload)
        for position in frame.firstPosition...frame.lastPosition {
            guard let decoded = JournalEntry(&reader) else {
                throw Journal.corruptionError("entry \(position) is unreadable", path: path)
            }
            if position > flushedPosition { try onEntry(position, decoded) }
        }
        guard reader.isAtEnd else {
            throw Journal.corruptionError("a frame has extra bytes after its entries", path: path)
        }
    }

    /// Checks that the invalid data at `end` is a torn write, and not corruption. `position` is the position of the
    /// first entry that could not be read. If a later frame was written when `position` was already durable, the frame
    /// at `end` was once intact and acknowledged.
    private static func requireNoCorruption(
        _ bytes: UnsafeRawBufferPointer, from end: Int, salt: UInt64, position: UInt64, path: String
    ) throws(StorageError) {
        var offset = end
        while offset + JournalFrame.headerLength <= bytes.count {
            // The cheap test comes first: frames from earlier uses of the file have lower positions.
            if StoredFrame.mayStart(bytes, at: offset, minDurablePosition: position),
                StoredFrame(bytes, at: offset, salt: salt) != nil
            {
                throw Journal.corruptionError("entry \(position) fails verification", path: path)
            }
            offset += JournalFrame.alignment
        }
    }

    /// Makes the recovered entries durable by rewriting and syncing them. They may exist only in the page cache:
    /// written but not synced before the process died, or marked clean by a failed sync.
    private static func makeDurable(
        _ file: any StorageFile, _ bytes: UnsafeRawBufferPointer, upTo end: Int, isNeeded: Bool
    ) throws(StorageError) {
        guard isNeeded else { return }
        try file.write([UnsafeRawBufferPointer(rebasing: bytes[SegmentHeader.length..<end])], at: SegmentHeader.length)
        try file.sync()
    }
}
