/// The parts of the scan and random-element commands that hashes, sets and sorted sets share.
extension Tree {
    /// The maximum element count at which a scan returns the whole collection in one call, as Redis does for its
    /// compact encodings.
    private static let fullScanLimit = 128
    /// The number of examined bytes after which a scan call returns early.
    private static let maximumScanBytes = 1 << 20

    /// Runs one call of HSCAN, SSCAN or ZSCAN. The tree must be a keyed tree, not a list.
    /// - Returns: the items whose keys match the pattern, and the key at which the next call resumes, for
    ///   `ScanOptions.reply`.
    func scan(_ options: ScanOptions) throws -> (items: [TreeItem], next: Bytes?) {
        var rank = try options.position.map { try search($0).rank } ?? 0
        var (items, bytes) = ([TreeItem](), 0)
        try forEach(in: rank..<rank + (count <= Self.fullScanLimit ? count : options.count)) { item in
            if try options.matches(item.key) { items.append(item) }
            rank += 1
            bytes += item.key.count + item.value.count
            return bytes < Self.maximumScanBytes
        }
        return (items, rank < count ? try item(at: rank, .keys).key : nil)
    }

    /// Returns random items for HRANDFIELD, SRANDMEMBER or ZRANDMEMBER. If `requestedCount` is positive, it returns at
    /// most that many distinct items. If it is negative, it returns exactly `-requestedCount` items, which may repeat.
    /// - Throws: `CommandAbort` if the reply would exceed `CommandLimits.maximumReplyBytes`.
    func randomItems(_ requestedCount: Int64, _ parts: Parts = .keysAndValues) throws -> [TreeItem] {
        guard count > 0 else { return [] }
        let number =
            requestedCount < 0 ? Int(clamping: requestedCount.magnitude) : min(Int(clamping: requestedCount), count)
        var replyBudget = ReplyBudget()
        try replyBudget.addElements(number)
        try store.budget.spend(number * Work.lookup)
        try store.budget.chargeCommandMemory(number * Footprint.elementReferences)
        var cache: [Int: TreeItem] = [:]
        let keyspace = store.keyspace
        let chosenRanks =
            requestedCount < 0
            ? (0..<number).map { _ in Int.random(in: ranks, using: &keyspace.random) } : try distinctRandomRanks(number)
        return try chosenRanks.map { rank in
            let cached = cache[rank]
            let item = try cached ?? item(at: rank, parts)
            if cached == nil {
                try store.budget.chargeCommandMemory(
                    item.memoryBytes + (requestedCount < 0 ? Footprint.elementReferences : 0))
            }
            if requestedCount < 0 { cache[rank] = item }
            try replyBudget.addBytes(item.key.count + item.value.count)
            return item
        }
    }

    /// Returns at most `number` distinct ranks in random order. It uses a partial Fisher-Yates shuffle that stores only
    /// the ranks that it has swapped.
    func distinctRandomRanks(_ number: Int) throws -> [Int] {
        let number = min(max(number, 0), count)
        try store.budget.spend(number * Work.lookup)
        try store.budget.chargeCommandMemory(number * Footprint.elementReferences)
        var moved: [Int: Int] = [:]
        let keyspace = store.keyspace
        return (0..<number).map { position in
            let other = Int.random(in: position..<count, using: &keyspace.random)
            let rank = moved[other] ?? other
            moved[other] = moved[position] ?? position
            return rank
        }
    }
}

/// Rejects a reply, before it is built, if it would exceed `CommandLimits.maximumReplyBytes`. This is for replies that
/// may contain the same stored element many times.
struct ReplyBudget {
    /// The bytes charged for each element: its framing, and a share of the memory that it occupies until the reply is
    /// encoded.
    private static let elementBytes = 32

    private var remaining = CommandLimits.maximumReplyBytes

    mutating func addElements(_ count: Int) throws {
        try addBytes(min(count, CommandLimits.maximumReplyBytes) * Self.elementBytes)
    }

    mutating func addBytes(_ count: Int) throws {
        remaining -= count
        guard remaining >= 0 else {
            throw CommandAbort(
                CommandError("value is out of range: the reply would exceed \(CommandLimits.maximumReplyBytes) bytes"))
        }
    }
}
