import KVProtocols

extension Register {
    /// Whether this transaction record is so large that later messages may overtake a promise that contains it.
    var isLarge: Bool { entries.reduce(0) { $0 + $1.bytes } >= 8 << 10 }
}

extension Register.Entry {
    var valueBytes: Int { writes.reduce(0) { $0 + ($1.record.value?.count ?? 0) } }
}

extension Key {
    /// A placeholder key for the transaction record in a leader's proposals. No client can use it, because clients'
    /// keys are never empty.
    static let transactionRecord = Key(unchecked: [])

    /// A placeholder key on which operations wait for the next tick. No client can use it, because clients' keys
    /// contain no NUL.
    static let nextTick = Key(unchecked: [0])

    var isTransactionRecord: Bool { bytes.isEmpty }
}

extension Register {
    /// The listed writes with these sequence numbers under `ballot`; `nil` if any of them is missing. Cost:
    /// O(log(entries) + writes in the entries that contain them).
    package func writes(_ sequences: Range<UInt64>, of ballot: Ballot) -> [KeyRecord]? {
        var (index, end): (Int, Int) = (0, entries.count)
        while index < end {
            let middle: Int = (index + end) / 2
            let last: UInt64 = entries[middle].writes.last?.record.version.sequence ?? 0
            if last < sequences.lowerBound { index = middle + 1 } else { end = middle }
        }
        var (found, next): ([KeyRecord], UInt64) = ([], sequences.lowerBound)
        found.reserveCapacity(Int(min(sequences.upperBound - next, 1_024)))
        for entry in entries[index...] {
            guard next < sequences.upperBound else { break }
            for write in entry.writes where sequences.contains(write.record.version.sequence) {
                guard write.record.version == Version(ballot: ballot, sequence: next) else { return nil }
                found.append(write)
                next += 1
            }
        }
        return next == sequences.upperBound ? found : nil
    }
}
