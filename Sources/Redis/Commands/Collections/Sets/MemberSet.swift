/// A Redis set that a command has opened. It is stored as one B-tree whose keys are the members and whose values are
/// empty. A missing Redis key is treated as an empty set.
final class MemberSet {
    private let collection: TreeCollection
    private let keyspace: Keyspace
    private var isChanged = false

    /// Opens the set at `key`.
    /// - Throws: `CommandError.wrongType` if the key has another type.
    init(_ key: Bytes, _ context: CommandContext) throws {
        collection = try .openOrCreate(key, as: .set, context)
        keyspace = context.keyspace
    }

    /// Stores `members` as the set at `key`, replacing the key's value and expiry, whatever its type.
    /// - Parameter members: distinct and in byte order.
    static func store(_ members: [Bytes], at key: Bytes, event: String, _ context: CommandContext) throws {
        let collection = TreeCollection(replacing: key, as: .set, context)
        for member in members { try collection.tree().append(member) }
        try collection.saveStoreCommandResult(event: event)
    }

    private var tree: Tree { collection.tree() }

    var count: Int { collection.count }

    func contains(_ member: Bytes) throws -> Bool { try tree.contains(member) }

    func rank(of member: Bytes) throws -> Int? { try tree.rank(of: member) }

    /// The members at `ranks`, or all members, in byte order.
    func members(in ranks: Range<Int>? = nil) throws -> [Bytes] { try tree.items(in: ranks ?? tree.ranks).map(\.key) }

    /// Visits the members in byte order until `body` returns false. See `Tree.forEach`.
    func forEach(_ body: (Bytes) throws -> Bool) throws { try tree.forEach(in: tree.ranks, .keys) { try body($0.key) } }

    func reply(_ context: CommandContext) throws -> Reply { try tree.reply(.set, in: tree.ranks, .keys, context) }

    /// Returns random members. `Tree.randomItems` defines the meaning of `requestedCount`.
    func randomMembers(_ requestedCount: Int64) throws -> [Bytes] { try tree.randomItems(requestedCount).map(\.key) }

    func scan(_ options: ScanOptions) throws -> (members: [Bytes], next: Bytes?) {
        let (items, next) = try tree.scan(options)
        return (items.map(\.key), next)
    }

    /// Adds the member, and returns whether it is new.
    @discardableResult
    func insert(_ member: Bytes) throws -> Bool {
        try keyspace.checkValueLength(member.count)
        guard try tree.insertIfAbsent(member) else { return false }
        isChanged = true
        return true
    }

    /// Removes the member, and returns whether it existed.
    func remove(_ member: Bytes) throws -> Bool {
        guard try tree.remove(member) else { return false }
        isChanged = true
        return true
    }

    /// Removes and returns at most `number` random members.
    func pop(_ number: Int) throws -> [Bytes] {
        let ranks = try tree.distinctRandomRanks(number)
        guard !ranks.isEmpty else { return [] }
        isChanged = true
        guard collection.prefersRebuild(removing: ranks.count) else {
            let popped = try ranks.map { rank in
                let member = try tree.item(at: rank).key
                try keyspace.budget.chargeCommandMemory(element: member)
                return member
            }
            for rank in try keyspace.budget.sorted(ranks, length: { _ in 0 }, by: >) { try tree.remove(at: rank) }
            return popped
        }
        let (all, poppedRanks) = (try members(), Set(ranks))
        collection.removeAll()
        for rank in all.indices where !poppedRanks.contains(rank) { try tree.append(all[rank]) }
        return ranks.map { all[$0] }
    }

    /// Saves the set only if it changed, so that a no-op does not abort transactions that watch the key.
    func save(event: String) throws {
        if isChanged { try collection.save(event: event) }
    }
}
