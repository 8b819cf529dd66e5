import KVProtocols
import KVReplication
import KVPeers

/// Merges the leaders' pages, each in ascending order, and truncates the result at the limits.
struct LeaderPageMerge {
    /// The entries that leaders returned for partitions that they reported as unavailable. These entries may be
    /// uncommitted, so `add` keeps them out of the merged page.
    var uncommitted: [ListReply.Entry] = []
    private let request: ListRequest
    private let partitionCount: Int
    private var entries: [ListReply.Entry] = []
    private var keyCount: Int = 0
    /// The key up to which all pages are complete; `nil` if no page ended early.
    private var completeUpTo: Key?
    /// The ends of the pages that had fewer entries than the request's limit only because no more were requested.
    private var endsOfShares: [Key] = []

    init(_ request: ListRequest, partitionCount: Int) {
        self.request = request
        self.partitionCount = partitionCount
    }

    /// Whether the listing must be repeated without a delimiter. If the key that represents a group is uncommitted,
    /// the group may still have committed keys in the leader's other partitions, which the leader has skipped.
    var mayLackGroups: Bool { uncommitted.contains { group(of: $0) != nil } }

    /// Whether the page would be longer if every leader had been asked for a whole page.
    var isShortenedByShare: Bool {
        guard let completeUpTo, endsOfShares.contains(completeUpTo) else { return false }
        return entries.count { $0.key <= completeUpTo } < request.limit
    }

    /// Adds a leader's page, and returns the partitions that it lacks. Returns `nil` if the reply is not a page.
    /// - Parameter limit: the number of entries that the leader was asked for.
    mutating func add(_ received: LeaderReply, limit: Int) -> [PartitionID]? {
        guard case .list(let page, let end, let unavailable, let trimmed)? = received.reply else { return nil }
        // A count cannot be truncated, so it must end where the leader that has counted the partition stopped.
        if request.trimming.countsOnly, unavailable.count == received.partitions.count { return unavailable }
        if let end { completeUpTo = min(completeUpTo ?? end, end) }
        if let end, page.count >= limit, limit < request.limit { endsOfShares.append(end) }
        keyCount += trimmed.keyCount
        let excluded = Set(unavailable)
        for (index, found) in page.enumerated() {
            var entry = ListReply.Entry(key: found.key, record: found.record)
            if index < trimmed.valueSizes.count { entry.valueSize = trimmed.valueSizes[index] }
            if !excluded.isEmpty, excluded.contains(entry.key.partition(of: partitionCount)) {
                uncommitted.append(entry)
            } else {
                entries.append(entry)
            }
        }
        return unavailable
    }

    mutating func acceptUncommitted() { entries += exchange(&uncommitted, with: []) }

    func reply(incomplete: [PartitionID]) -> ListReply {
        var sorted: [ListReply.Entry] = entries.sorted { $0.key < $1.key }
        var end: Key? = completeUpTo
        if let completeUpTo { sorted.removeAll { $0.key > completeUpTo } }
        if !request.trimming.delimiter.isEmpty {
            // Each leader has returned its own first key of a group.
            var previous: [UInt8]?
            sorted = sorted.filter { entry in
                let current: [UInt8]? = group(of: entry)
                return exchange(&previous, with: current) != current || current == nil
            }
        }
        let sizes = sorted.prefix(request.limit).lazy.map { $0.record.value?.count ?? 0 }
        let fittingCount: Int = PageLimits.fittingCount(sizes)
        if fittingCount < sorted.count {
            sorted.removeLast(sorted.count - fittingCount)
            end = sorted.last?.key
        }
        var reply = ListReply(entries: sorted, resumeAfter: end, incomplete: incomplete)
        reply.keyCount = keyCount
        return reply
    }

    private func group(of entry: ListReply.Entry) -> [UInt8]? {
        entry.key.group(delimiter: request.trimming.delimiter, prefixLength: request.prefix.count)
    }
}
