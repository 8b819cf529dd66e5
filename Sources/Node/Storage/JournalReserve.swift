internal import KVProtocols

/// Disk space that only the journal may use, in files that are deleted when it cannot begin a segment.
///
/// A transaction in flight blocks its partition's other transactions, including deletes, until the journal has written
/// it twice. The largest ones exceed the ballast. For one thread at a time.
struct JournalReserve {
    private static let prefix: String = "reserve-"
    /// Small pieces leave little space behind that others could take.
    private static let piecesPerSegment: Int = 4
    /// Enough for the writes of one transaction and for the whole of the next, if each fills a segment.
    static let segments: Int = 3

    private let files: JournalFolder
    private let pieceBytes: Int
    private var pieces: [String] = []

    /// Adopts the files of an earlier process.
    init(_ files: JournalFolder, segmentBytes: Int) throws(StorageError) {
        (self.files, pieceBytes) = (files, segmentBytes / Self.piecesPerSegment)
        for name in try files.names() where name.hasPrefix(Self.prefix) {
            if try isUsable(name) { pieces.append(name) } else { try files.remove(name) }
        }
    }

    var bytes: Int { pieces.count * pieceBytes }
    var isComplete: Bool { pieces.count >= Self.segments * Self.piecesPerSegment }

    /// Creates the missing files. Those that were created before an error remain.
    mutating func fill() throws(StorageError) {
        for number in 0..<Self.segments * Self.piecesPerSegment {
            let name: String = "\(Self.prefix)\(number)"
            guard !pieces.contains(name) else { continue }
            try files.create(name, length: pieceBytes).close()
            pieces.append(name)
        }
    }

    /// Returns one piece to the disk, and whether there was one.
    mutating func give() throws(StorageError) -> Bool {
        guard let name = pieces.last else { return false }
        try files.remove(name)
        pieces.removeLast()
        // Some file systems free the space only once the removal is durable.
        try files.sync()
        return true
    }

    /// The segment size may have changed, and a copied file may have holes.
    private func isUsable(_ name: String) throws(StorageError) -> Bool {
        let file: any StorageFile = try files.open(name)
        defer { file.close() }
        guard file.length == pieceBytes else { return false }
        do {
            try file.reserve()
            return true
        } catch  where error.code == .full {
            return false
        }
    }
}
