/// Replaced files that are kept in the temporary directory, to be reused for other records.
///
/// On ext4, overwriting a file takes less than half the CPU time and a third of the elapsed time of creating one file
/// and freeing another (docs/maintainers/internals.md).
struct SpareFiles {
    /// The maximum number of spare files.
    static let limit = 16_384
    /// The maximum disk usage of a spare file, in bytes. Larger files are removed, so that all spare files together
    /// take at most 128 MiB.
    static let maximumFileBytes = 8_192

    private var names: [String] = []
    /// The number of names at the front of `names` that `take` has already returned.
    private var taken = 0

    var count: Int { names.count - taken }

    /// Takes the oldest spare file, because other processes may still be reading newer ones.
    mutating func take() -> String? {
        guard taken < names.count else { return nil }
        defer { taken += 1 }
        return names[taken]
    }

    mutating func add(_ more: [String]) {
        names.removeFirst(taken)
        taken = 0
        names += more
    }

    mutating func removeAll() -> [String] {
        defer { self = SpareFiles() }
        return Array(names[taken...])
    }
}

/// The state that one batch passes to the next; batches never overlap.
struct FileWriterState {
    /// The number of the temporary file that was created last.
    private var number: UInt64 = 0
    var spares = SpareFiles()

    mutating func newName() -> String {
        number += 1
        return String(number, radix: 16)
    }
}
