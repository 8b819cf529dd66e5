/// A list, hash, set, sorted set or stream that a command has opened. It consists of one or more B-trees. Their roots
/// are in the `Entry` of the Redis key, which is called the *head*. All other nodes are separate records, called
/// *pages*. The pages of all the collection's trees are stored under one *tree ID*.
///
/// Open the collection, use `tree()`, and call `save()` once after the last change. Pages are decoded once and encoded
/// once, however many elements change. A command that changes a key must open it only once.
///
/// The entry's payload is the last page number used (varint), the metadata (length-prefixed), the number of roots
/// (varint) and each root node (length-prefixed).
final class TreeCollection {
    /// A few bytes of type-specific data that are stored in the head, such as a stream's last ID.
    var metadata: Bytes = []
    private(set) var store: TreeStore
    private(set) var roots: [TreeNode] = []
    private var entry: Entry
    private let database: Int
    /// The tree IDs that `removeAll` discarded. `save` schedules the tasks that reclaim their pages. The stored entry's
    /// tree ID is not listed, because replacing that entry already reclaims its pages.
    private var discardedTreeIDs: [UInt64] = []

    /// Opens an existing collection. Returns `nil` if the key does not exist.
    /// - Throws: `CommandError.wrongType` if the key has another type.
    static func open(_ key: Bytes, as type: ValueType, _ context: CommandContext) throws -> TreeCollection? {
        try context.get(key, as: type).map { try TreeCollection(key, entry: $0, context) }
    }

    /// Opens the existing collection, or creates an empty collection if the key does not exist.
    static func openOrCreate(_ key: Bytes, as type: ValueType, _ context: CommandContext) throws -> TreeCollection {
        try open(key, as: type, context) ?? TreeCollection(replacing: key, as: type, context)
    }

    /// Creates an empty collection without an expiry. Saving it replaces the key's value, whatever its type.
    init(replacing key: Bytes, as type: ValueType, _ context: CommandContext) {
        entry = Entry(type: type, payload: [])
        database = context.database
        store = TreeStore(redisKey: key, keyspace: context.keyspace)
    }

    /// Opens an entry that was already read.
    convenience init(_ key: Bytes, entry: Entry, _ context: CommandContext) throws {
        try self.init(key, entry: entry, in: context.database, of: context.keyspace)
    }

    init(_ key: Bytes, entry: Entry, in database: Int, of keyspace: Keyspace) throws {
        self.entry = entry
        self.database = database
        var reader = ByteReader(entry.payload)
        do {
            store = TreeStore(redisKey: key, keyspace: keyspace, entry: entry, lastPageNumber: try reader.count())
            metadata = try reader.lengthPrefixed()
            roots = try reader.list { try TreeNode(decoding: try $0.lengthPrefixed(), from: 0) }
        } catch {
            throw CommandError.corrupt(key)
        }
        guard reader.remaining == 0, count == entry.count else { throw CommandError.corrupt(key) }
        // The entry and the roots each hold a copy of the head's bytes.
        try store.budget.chargeCommandMemory(2 * entry.payload.count)
        for root in roots { try store.charge(decoded: root) }
    }

    /// The number of items in tree 0, which is stored as `Entry.count`.
    var count: Int { roots.first?.itemCount ?? 0 }

    /// The tree at `index`, which is empty if it was never used. A sorted set uses trees 0 and 1.
    func tree(_ index: Int = 0) -> Tree {
        while roots.count <= index { roots.append(TreeNode(height: 0)) }
        return Tree(collection: self, index: index)
    }

    /// Writes the changed pages and the head. If the collection is empty and is not a stream, it deletes the key
    /// instead. Skip this call if nothing changed, because it always writes the head, which aborts transactions that
    /// watch the key.
    func save() throws {
        for root in roots { try store.flushChildren(of: root) }
        var payload = Bytes()
        payload.reserveCapacity(roots.reduce(metadata.count + 16) { $0 + $1.size + 4 })
        payload.appendCount(store.lastPageNumber)
        payload.appendLengthPrefixed(metadata)
        payload.appendCount(roots.count)
        for root in roots {
            payload.appendCount(root.size + 1)
            root.encode(to: &payload)
        }
        (entry.payload, entry.count, entry.treeID, entry.pageCount) = (payload, count, store.treeID, store.pageCount)
        try store.keyspace.put(store.redisKey, entry, in: database)
        while let id = discardedTreeIDs.popLast() { try store.keyspace.schedule(ReclaimTask(.tree, id: id)) }
    }

    /// Saves the collection, and reports the change with a keyspace event.
    func save(event: String) throws {
        try save()
        notify(event)
    }

    /// Saves the result of a command such as SUNIONSTORE, which replaces the key's value, and emits `event`. An empty
    /// result instead deletes an existing key, and emits only `del`.
    func saveStoreCommandResult(event: String) throws {
        guard try count > 0 || store.keyspace.contains(store.redisKey, in: database) else { return }
        try save()
        notify(count > 0 ? event : nil)
    }

    /// Emits the keyspace event of a saved change, unless `event` is `nil`. Then emits `del` if the change removed the
    /// key.
    func notify(_ event: String?) {
        if let event { store.keyspace.notify(EventClasses(of: entry.type), event, store.redisKey, in: database) }
        if count == 0, entry.type != .stream { store.keyspace.notify(.generic, "del", store.redisKey, in: database) }
    }

    /// Empties every tree in O(1), and keeps the metadata and the expiry. New pages get a new tree ID, and the old
    /// pages are reclaimed in the background.
    func removeAll() {
        if store.pageCount > 0, store.treeID != entry.treeID || entry.pageCount == 0 {
            discardedTreeIDs.append(store.treeID)
        }
        store = TreeStore(redisKey: store.redisKey, keyspace: store.keyspace)
        roots = roots.map { _ in TreeNode(height: 0) }
    }

    /// Whether to remove `removed` elements by rebuilding: read the remaining elements, call `removeAll()` and add them
    /// again. Rebuilding is preferred when deleting the removed elements' pages could exceed the limit on written
    /// records. `Tree.remove(ranks:)` rebuilds automatically in a collection with one tree.
    func prefersRebuild(removing removed: Int) -> Bool {
        guard removed < count else { return store.pageCount > 16 }
        // Estimate three records per element: it has at most two records of its own, and a share of the tree's nodes.
        let freed = min(store.pageCount, 3 * removed)
        let limit: Int = min(store.keyspace.records.limits.maximumWrittenRecords, CommandLimits.transactionRecords)
        return count - removed < removed && freed > limit * 3 / 4
    }
}
