import DequeModule
import KVProtocols

/// Read results that have been evaluated, but cannot be returned yet because they reveal uncommitted proposals.
///
/// A read is evaluated at its position in the order of proposals, and waits only for the earlier proposals. It
/// therefore neither starves behind later writes of a hot key nor delays those writes.
struct PendingReads: Sendable {
    struct Read: Sendable {
        let id: UInt64
        let outcome: Outcome
        /// The sequence number of the last proposal that has to be committed before the result is returned.
        let lastAwaitedSequence: UInt64
    }

    /// The limit for the total size of the values in `reads`. At the limit, a read is not added, and instead waits
    /// until its keys have no writes in flight.
    private static let maximumBytes = 16 << 20

    private(set) var reads: Deque<Read> = []
    private var bytes = 0

    /// Adds a read. Returns `false`, without adding it, if the size limit has been reached.
    mutating func add(_ read: Read) -> Bool {
        guard bytes < Self.maximumBytes else { return false }
        reads.append(read)
        bytes += Self.bytes(of: read.outcome)
        return true
    }

    /// Removes and returns the next read if it depends only on proposals before `sequence`.
    mutating func take(before sequence: UInt64) -> Read? {
        guard let read = reads.first, read.lastAwaitedSequence < sequence else { return nil }
        reads.removeFirst()
        bytes -= Self.bytes(of: read.outcome)
        return read
    }

    /// Removes the reads with these IDs, and returns the IDs that it found.
    mutating func remove(_ ids: Set<UInt64>) -> [UInt64] {
        let removed = reads.filter { ids.contains($0.id) }
        reads.removeAll { ids.contains($0.id) }
        for read in removed { bytes -= Self.bytes(of: read.outcome) }
        return removed.map(\.id)
    }

    private static func bytes(of outcome: Outcome) -> Int {
        switch outcome {
        case .value(let record): record.value?.count ?? 0
        case .transacted(_, let outcomes): outcomes.reduce(0) { $0 + bytes(of: $1) }
        default: 0
        }
    }
}
