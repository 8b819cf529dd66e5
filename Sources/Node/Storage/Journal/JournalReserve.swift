import KVProtocols

/// A preallocated file that becomes the journal's next segment when the disk has no space for a new segment.
///
/// The reserve lets transactions finish on a full disk. A transaction in progress blocks its partition's other
/// transactions, including deletes, until the journal has written it twice: in the transaction record, and as the
/// records of its keys. The ballast, which is the data directory's general preallocated space, is too small for the
/// largest transactions.
///
/// The file is renamed to become a segment. If it were deleted to make space for one, the backend or another program
/// would take the freed space. Must be used by one thread at a time.
struct JournalReserve {
    private static let name: String = "reserve"

    /// The length of the reserve file. If the file does not exist, the length of the next one to be created.
    private(set) var length: Int
    /// The length that the file should have. It exceeds `length` once the journal has written a frame that is too large
    /// for the current reserve; see `raiseTargetLength`.
    private(set) var targetLength: Int
    private let maximumLength: Int
    private let files: JournalDirectory
    private(set) var exists: Bool = false

    /// Adopts the reserve file from before the restart, if its length is in `lengths`.
    init(_ files: JournalDirectory, lengths: ClosedRange<Int>) throws(StorageError) {
        self.files = files
        maximumLength = lengths.upperBound
        length = lengths.lowerBound
        targetLength = lengths.lowerBound
        for name in try files.names() where name.hasPrefix(Self.name) {
            if name == Self.name, let found = try allocateExistingFile(ifLengthIn: lengths) {
                exists = true
                length = found
                targetLength = found
            } else {
                try files.remove(name)
            }
        }
        // The file's name must be durable before the file gets a new header; see `Journal.release`.
        if exists { try files.sync() }
    }

    /// The size of the part that is kept for deletes, and not available to values.
    var bytesKeptForDeletes: Int { length / 8 }

    var needsFile: Bool { !exists || length < targetLength }

    /// Raises `targetLength` if a frame would take more than half of the reserve. A restore from a snapshot, or a peer
    /// with a different configuration file, can send larger writes than this node expects.
    mutating func raiseTargetLength(forFrameLength frameLength: Int) {
        if frameLength > length / 2 { targetLength = maximumLength }
    }

    /// Marks the file as missing unless it is among `names`. An operator may have deleted it to free space.
    mutating func updateExistence(from names: [String]) { exists = exists && names.contains(Self.name) }

    /// Creates the file if the disk has space for two such files, and otherwise leaves nothing behind. The space is
    /// tested by allocating it, because the reported free space does not account for quotas.
    mutating func create() throws(StorageError) {
        let probe: String = "\(Self.name)-probe"
        try files.create(probe, length: targetLength).close()
        let result: Result<Void, StorageError> = Result { () throws(StorageError) in
            try remove()
            length = targetLength
            try files.create(Self.name, length: length).close()
        }
        if case .success = result { exists = true }
        try files.remove(probe)
        try result.get()
    }

    /// Opens the reserve file for use as a segment; `nil` if there is none. The caller must rename the file, or give it
    /// back with `adopt`.
    mutating func take() throws(StorageError) -> (JournalSpare, any StorageFile)? {
        guard exists else { return nil }
        let file: (any StorageFile)? = try files.openUnused(Self.name)
        exists = false
        return file.map { (JournalSpare(name: Self.name, isAllocated: true), $0) }
    }

    /// Adopts a file as the reserve, if there is no reserve and the length matches. The file must have no holes.
    /// Returns whether it was adopted.
    mutating func adopt(_ name: String, length: Int) throws(StorageError) -> Bool {
        guard !exists, length == self.length else { return false }
        if name != Self.name { try files.rename(name, to: Self.name) }
        exists = true
        return true
    }

    mutating func remove() throws(StorageError) {
        guard exists else { return }
        try files.removeUnused(Self.name)
        exists = false
        // Some file systems free the space only once the removal is durable.
        try files.sync()
    }

    /// Allocates the file's space and returns its length, or `nil` if the file is unusable. A crash may have
    /// interrupted the original allocation, and a copied file may have holes.
    private func allocateExistingFile(ifLengthIn lengths: ClosedRange<Int>) throws(StorageError) -> Int? {
        let file: any StorageFile = try files.open(Self.name)
        defer { file.close() }
        guard lengths.contains(file.length) else { return nil }
        do {
            try file.reserveSpace()
            return file.length
        } catch  where error.code == .full {
            return nil
        }
    }
}
