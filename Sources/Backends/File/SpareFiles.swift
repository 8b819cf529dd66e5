/// Files that held a record until a newer file replaced them. They are kept in the temporary directory, to be reused
/// for other records.
///
/// On ext4, overwriting a file takes less than half the CPU time and a third of the elapsed time of creating one file
/// and freeing another (docs/maintainers/internals.md).
struct SpareFiles {
    static let maximumCount = 16_384
    /// The maximum disk usage of a spare file, in bytes. Larger files are removed, so that all spare files together
    /// take at most 128 MiB.
    static let maximumFileBytes = 8_192

    private var names: [String] = []
    /// The number of names at the front of `names` that `take` has already returned.
    private var takenCount = 0

    var count: Int { names.count - takenCount }

    /// Takes the spare file that was replaced longest ago. Other processes may still be reading those that were
    /// replaced more recently.
    mutating func take() -> String? {
        guard takenCount < names.count else { return nil }
        defer { takenCount += 1 }
        return names[takenCount]
    }

    mutating func add(_ newNames: [String]) {
        names.removeFirst(takenCount)
        takenCount = 0
        names += newNames
    }

    mutating func removeAll() -> [String] {
        defer { self = SpareFiles() }
        return Array(names[takenCount...])
    }
}

/// The state that one batch passes to the next; batches never overlap.
struct FileWriterState {
    private var lastFileNumber: UInt64 = 0
    var spares = SpareFiles()

    mutating func nextTemporaryName() -> String {
        lastFileNumber += 1
        return String(lastFileNumber, radix: 16)
    }
}
