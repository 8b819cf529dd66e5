import KVProtocols

/// The records of a backup scan that the client has not acknowledged. They are addressed by their offset among all
/// records of the scan.
struct BackupQueue: Sendable {
    /// The size limit of a reply. A larger record is sent in a reply of its own.
    private static let maximumReplyBytes = 1 << 20

    private var records: [KeyRecord] = []
    /// The offset of `records[0]` among all records of the scan.
    private var baseOffset: UInt64 = 0
    private var sentCount = 0
    private(set) var unsentBytes = 0
    /// The size of all records, including those that were sent.
    private(set) var bytes = 0

    var isEmpty: Bool { records.isEmpty }
    var endOffset: UInt64 { baseOffset + UInt64(records.count) }
    var firstUnsentOffset: UInt64 { baseOffset + UInt64(sentCount) }

    mutating func append(_ entry: KeyRecord) {
        records.append(entry)
        unsentBytes += BackupReply.cost(of: entry)
        bytes += BackupReply.cost(of: entry)
    }

    mutating func removeUnsent() -> [KeyRecord] {
        let unsent = Array(records[sentCount...])
        records.removeLast(unsent.count)
        (bytes, unsentBytes) = (bytes - unsentBytes, 0)
        return unsent
    }

    /// Discards the records before `acknowledged`. Returns `false` if reading cannot continue at `offset`.
    mutating func seek(to offset: UInt64, acknowledged: UInt64) -> Bool {
        guard baseOffset <= acknowledged, acknowledged <= offset, offset <= firstUnsentOffset else { return false }
        let count = Int(acknowledged - baseOffset)
        bytes -= records[..<count].reduce(0) { $0 + BackupReply.cost(of: $1) }
        records.removeFirst(count)
        (baseOffset, sentCount) = (acknowledged, sentCount - count)
        // A finished scan is kept for retries, so its array's memory is released here.
        if records.isEmpty { records = [] }
        return true
    }

    /// Returns the records from `offset` on that fit in one reply, and marks them as sent.
    /// - Parameter offset: a position that `seek` has accepted.
    mutating func read(from offset: UInt64) -> [KeyRecord] {
        let start = Int(offset - baseOffset)
        var (index, bytes) = (start, 0)
        while index < records.count {
            let cost = BackupReply.cost(of: records[index])
            guard index == start || bytes + cost <= Self.maximumReplyBytes else { break }
            if index == sentCount { (sentCount, unsentBytes) = (index + 1, unsentBytes - cost) }
            (index, bytes) = (index + 1, bytes + cost)
        }
        return Array(records[start..<index])
    }
}
