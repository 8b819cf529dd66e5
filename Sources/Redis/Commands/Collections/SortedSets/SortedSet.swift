/// A Redis sorted set that a command has opened. A missing key is treated as an empty set.
///
/// It is stored as two B-trees. Tree 0 maps each member to its score. The keys of tree 1 are the score followed by the
/// member, and its values are empty. `ScoreCoding` defines the bytes of a score. This format is permanent.
final class SortedSet {
    /// The sort order of one of the two trees. The raw value is the tree's index.
    enum Order: Int {
        case member = 0
        case score = 1
    }

    private let key: Bytes
    private let collection: TreeCollection
    private let keyspace: Keyspace
    private var isChanged = false

    /// Opens the sorted set at `key`.
    /// - Throws: `CommandError.wrongType` if the key has another type.
    convenience init(_ key: Bytes, _ context: CommandContext) throws {
        self.init(key, try .openOrCreate(key, as: .zset, context), context)
        guard tree(.score).count == count else { throw CommandError.corrupt(key) }
    }

    private init(_ key: Bytes, _ collection: TreeCollection, _ context: CommandContext) {
        self.key = key
        self.collection = collection
        keyspace = context.keyspace
    }

    /// Stores `elements` as the sorted set at `key`, replacing the key's value and expiry, whatever its type.
    /// - Parameter elements: with distinct members, in any order.
    static func store(_ elements: [ScoredMember], at key: Bytes, event: String, _ context: CommandContext) throws {
        let set = SortedSet(key, TreeCollection(replacing: key, as: .zset, context), context)
        try set.fill(with: elements)
        try set.collection.saveStoreCommandResult(event: event)
    }

    // MARK: Reading

    var count: Int { collection.count }

    func score(of member: Bytes) throws -> Double? { try tree(.member).get(member).map(score(in:)) }

    /// Returns the position of `element` in score order. The element must be in the set.
    func rank(of element: ScoredMember) throws -> Int {
        guard let rank = try tree(.score).rank(of: element.scoreKey) else { throw CommandError.corrupt(key) }
        return rank
    }

    /// The number of elements whose score is less than `score`, or with `orEqual`, at most `score`.
    func count(belowScore score: Double, orEqual: Bool) throws -> Int {
        try tree(.score).search(ScoreCoding.bytes(ScoreCoding.code(of: score) + (orEqual ? 1 : 0))).rank
    }

    /// The number of members that sort before `member`. With `orEqual`, the count includes `member` if it is in the
    /// set.
    func count(belowMember member: Bytes, orEqual: Bool) throws -> Int {
        let (rank, isFound) = try tree(.member).search(member)
        return rank + (isFound && orEqual ? 1 : 0)
    }

    func elements(in ranks: Range<Int>, by order: Order) throws -> [ScoredMember] {
        var elements: [ScoredMember] = []
        try forEach(in: ranks, by: order) { element in
            try keyspace.budget.chargeCommandMemory(element: element.member)
            elements.append(element)
            return true
        }
        return elements
    }

    /// Visits elements until `body` returns false. See `Tree.forEach`.
    func forEach(in ranks: Range<Int>, by order: Order, reversed: Bool = false, _ body: (ScoredMember) throws -> Bool)
        throws
    {
        try tree(order).forEach(in: ranks, reversed: reversed) { item in
            try keyspace.budget.spend(Work.perValue)
            return try body(try element(item, of: order))
        }
    }

    /// Returns random elements. `Tree.randomItems` defines the meaning of `requestedCount`.
    func randomElements(_ requestedCount: Int64) throws -> [ScoredMember] {
        try tree(.member).randomItems(requestedCount).map { try element($0, of: .member) }
    }

    /// Runs one call of ZSCAN. It iterates in member order, because a member whose score changes must not be missed.
    func scan(_ options: ScanOptions) throws -> (elements: [ScoredMember], next: Bytes?) {
        let (items, next) = try tree(.member).scan(options)
        return (try items.map { try element($0, of: .member) }, next)
    }

    // MARK: Writing

    /// Adds the element, or updates its member's score.
    /// - Parameter old: the member's current score, or `nil` if the member is new.
    func put(_ element: ScoredMember, replacing old: Double?) throws {
        try keyspace.checkValueLength(element.member.count)
        if let old { try removeExisting(ScoredMember(member: element.member, score: old), from: .score) }
        try tree(.member).upsert(element.member, element.scoreBytes)
        guard try tree(.score).insertIfAbsent(element.scoreKey) else { throw CommandError.corrupt(key) }
        isChanged = true
    }

    /// Removes the member, and returns whether it existed.
    func remove(_ member: Bytes) throws -> Bool {
        guard let score = try score(of: member) else { return false }
        try removeExisting(ScoredMember(member: member, score: score), from: .member)
        try removeExisting(ScoredMember(member: member, score: score), from: .score)
        isChanged = true
        return true
    }

    /// Removes the elements at `ranks`, which are positions in member order or score order, as `order` selects. The
    /// ranks must be within `0..<count`.
    func remove(_ ranks: Range<Int>, by order: Order) throws {
        guard !ranks.isEmpty else { return }
        isChanged = true
        guard !collection.prefersRebuild(removing: ranks.count) else {
            let kept =
                try elements(in: 0..<ranks.lowerBound, by: order) + elements(in: ranks.upperBound..<count, by: order)
            collection.removeAll()
            return try fill(with: kept)
        }
        for element in try elements(in: ranks, by: order) {
            try removeExisting(element, from: order == .score ? .member : .score)
        }
        try tree(order).remove(ranks: ranks)
    }

    /// Saves the set only if it changed, so that a no-op does not abort transactions that watch the key.
    func save(event: String) throws {
        if isChanged { try collection.save(event: event) }
    }

    // MARK: The trees

    private func tree(_ order: Order) -> Tree { collection.tree(order.rawValue) }

    private func fill(with elements: [ScoredMember]) throws {
        let budget = keyspace.budget
        let byMember = try budget.sorted(elements, length: \.member.count) {
            $0.member.lexicographicallyPrecedes($1.member)
        }
        for element in byMember {
            try tree(.member).append(element.member, element.scoreBytes)
        }
        for element in try elements.sorted(within: budget) { try tree(.score).append(element.scoreKey) }
    }

    private func removeExisting(_ element: ScoredMember, from order: Order) throws {
        guard try tree(order).remove(order == .member ? element.member : element.scoreKey) else {
            throw CommandError.corrupt(key)
        }
    }

    private func element(_ item: TreeItem, of order: Order) throws -> ScoredMember {
        switch order {
        case .member: ScoredMember(member: item.key, score: try score(in: item.value))
        case .score: ScoredMember(member: Array(item.key.dropFirst(ScoreCoding.length)), score: try score(in: item.key))
        }
    }

    private func score(in bytes: Bytes) throws -> Double {
        guard let score = ScoreCoding.score(in: bytes) else { throw CommandError.corrupt(key) }
        return score
    }
}

extension ScoredMember {
    fileprivate var scoreBytes: Bytes { ScoreCoding.bytes(ScoreCoding.code(of: score)) }
    fileprivate var scoreKey: Bytes { ScoreCoding.bytes(ScoreCoding.code(of: score), followedBy: member) }
}
