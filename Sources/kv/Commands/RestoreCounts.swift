import KVProtocols

/// The totals of a restore.
struct RestoreCounts {
    var written = 0
    var present = 0
    /// The number of keys that are deleted or expired in the snapshot.
    var gone = 0
    var different = 0
    /// The first keys with different values.
    var examples: [String] = []

    var all: Int { written + present + gone + different }

    /// - Parameter outcome: that of `key` alone.
    mutating func add(_ key: Key, _ outcome: ImportOutcome) {
        written += outcome.written
        present += outcome.present
        gone += outcome.expired
        different += outcome.different.count
        if !outcome.different.isEmpty, examples.count < 10 { examples.append(key.description) }
    }
}
