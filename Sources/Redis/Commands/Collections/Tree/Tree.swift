/// An element of a tree. Lists have no keys, and sets have no values.
struct TreeItem: Hashable {
    var key: Bytes = []
    var value: Bytes = []

    var memoryBytes: Int { Footprint.of(key) + Footprint.of(value) }
}

/// One counted B-tree of a `TreeCollection`. Each branch stores the item counts of its subtrees, so an item can be
/// found by its *rank*: its position, starting at 0. Ranges of ranks are clamped to the tree.
///
/// A keyed tree is ordered bytewise by unique keys. A list has empty keys and is accessed only by rank.
///
/// An operation on one item reads O(log n) pages. Any operation throws `CommandError.corrupt` for a missing or invalid
/// page. Callers check the length of new elements with `Keyspace.checkValueLength`. A key may exceed that limit by a
/// few bytes, for example to hold a score in addition to the element.
struct Tree {
    /// The parts of items to read. An omitted part is returned empty, which avoids reading the separate record of a
    /// long key or value.
    enum Parts {
        case keys
        case values
        case keysAndValues
    }

    let collection: TreeCollection
    /// Which of the collection's trees this is.
    let index: Int

    var root: TreeNode { collection.roots[index] }
    var store: TreeStore { collection.store }

    var count: Int { root.itemCount }
    /// The ranks of all items.
    var ranks: Range<Int> { 0..<count }

    // MARK: By key

    func get(_ key: Bytes) throws -> Bytes? {
        let (path, isFound) = try path(to: key)
        return isFound ? try store.bytes(of: path.leaf.value(at: path.index), in: path.leaf) : nil
    }

    /// The length of the key's value; `nil` if the key is absent. A long value is not read.
    func valueLength(of key: Bytes) throws -> Int? {
        let (path, isFound) = try path(to: key)
        return isFound ? path.leaf.value(at: path.index).length : nil
    }

    func contains(_ key: Bytes) throws -> Bool { try path(to: key).isFound }

    /// Returns the number of keys that sort before `key` (the lower bound), and whether the item at that rank has the
    /// key.
    func search(_ key: Bytes) throws -> (rank: Int, isFound: Bool) {
        let (path, isFound) = try path(to: key)
        return (path.rank, isFound)
    }

    /// The key's rank; `nil` if the key is absent.
    func rank(of key: Bytes) throws -> Int? {
        let (path, isFound) = try path(to: key)
        return isFound ? path.rank : nil
    }

    /// Adds the key or replaces its value. Returns whether the key is new.
    @discardableResult
    func upsert(_ key: Bytes, _ value: Bytes = []) throws -> Bool {
        let (path, isFound) = try path(to: key)
        if isFound { try replaceValue(at: path, with: value) } else { try insert(key, value, at: path) }
        return !isFound
    }

    /// Adds the key unless it exists. Returns whether it was added.
    @discardableResult
    func insertIfAbsent(_ key: Bytes, _ value: Bytes = []) throws -> Bool {
        let (path, isFound) = try path(to: key)
        if !isFound { try insert(key, value, at: path) }
        return !isFound
    }

    /// Removes the key, and returns whether it existed.
    @discardableResult
    func remove(_ key: Bytes) throws -> Bool {
        guard let rank = try rank(of: key) else { return false }
        try removeInPlace(rank..<rank + 1)
        return true
    }

    // MARK: By rank

    /// Returns the item at `rank`.
    /// - Throws: `CommandError.corrupt` unless the rank exists.
    func item(at rank: Int, _ parts: Parts = .keysAndValues) throws -> TreeItem {
        guard ranks.contains(rank) else { throw store.corruptionError }
        let path = try path(toRank: rank)
        return try item(path.index, of: path.leaf, parts)
    }

    /// Inserts into a list, before the item that has the rank now. A rank of `count` appends.
    func insert(_ value: Bytes, at rank: Int) throws {
        try insert([], value, at: try path(toRank: min(max(rank, 0), count)))
    }

    /// Adds an item at the end without comparing keys, and fills pages completely. In a keyed tree, the key must sort
    /// after all others.
    func append(_ key: Bytes, _ value: Bytes = []) throws { try insert(key, value, at: try path(toRank: count)) }

    /// Builds a tree from sorted items, or extends it. See `append(_:_:)`.
    func append(contentsOf items: some Sequence<TreeItem>) throws {
        for item in items { try append(item.key, item.value) }
    }

    /// Replaces the value of the item at `rank`.
    /// - Throws: `CommandError.corrupt` unless the rank exists.
    func replaceValue(at rank: Int, with value: Bytes) throws {
        guard ranks.contains(rank) else { throw store.corruptionError }
        try replaceValue(at: try path(toRank: rank), with: value)
    }

    func remove(at rank: Int) throws { try removeInPlace((rank..<rank + 1).clamped(to: ranks)) }

    /// Removes the items in the range. It deletes their pages, or rebuilds the collection if this is its only tree and
    /// `prefersRebuild` is true.
    func remove(ranks range: Range<Int>) throws {
        let range = range.clamped(to: ranks)
        guard shouldRebuild(removing: range.count) else { return try removeInPlace(range) }
        try rebuild(from: try items(in: 0..<range.lowerBound) + items(in: range.upperBound..<count))
    }

    /// Removes everything outside the range, in the same way as `remove(ranks:)`.
    func keepOnly(ranks range: Range<Int>) throws {
        let range = range.clamped(to: ranks)
        guard !shouldRebuild(removing: count - range.count) else { return try rebuild(from: try items(in: range)) }
        try removeInPlace(range.upperBound..<count)
        try removeInPlace(0..<range.lowerBound)
    }

    private func shouldRebuild(removing removed: Int) -> Bool {
        collection.roots.count == 1 && collection.prefersRebuild(removing: removed)
    }

    private func rebuild(from items: [TreeItem]) throws {
        collection.removeAll()
        try append(contentsOf: items)
    }

    // MARK: Iteration

    /// Visits items until `body` returns false. `body` must not change this tree. Pages are prefetched in batches that
    /// grow as the iteration continues, so an early exit reads few of them. `body` must charge the budget for the
    /// items that it retains.
    func forEach(
        in range: Range<Int>, reversed: Bool = false, _ parts: Parts = .keysAndValues, _ body: (TreeItem) throws -> Bool
    ) throws {
        var walk = TreeWalk(store: store, reversed: reversed, prefetching: parts)
        try walk.visit(root, range.clamped(to: ranks)) { leaf, index, _ in try body(try item(index, of: leaf, parts)) }
    }

    /// The items in the range. With `reversed`, the item with the highest rank comes first.
    func items(in range: Range<Int>, reversed: Bool = false, _ parts: Parts = .keysAndValues) throws -> [TreeItem] {
        let (budget, itemCount) = (store.budget, range.clamped(to: ranks).count)
        try budget.chargeCommandMemory(itemCount * Footprint.elementReferences)
        var items: [TreeItem] = []
        items.reserveCapacity(itemCount)
        try forEach(in: range, reversed: reversed, parts) { item in
            try budget.chargeCommandMemory(item.memoryBytes)
            items.append(item)
            return true
        }
        return items
    }

    /// A reply with the parts of the items as bulk strings, each key before its value.
    func reply(_ kind: AggregateReply.Kind, in range: Range<Int>, _ parts: Parts, _ context: CommandContext) throws
        -> Reply
    {
        var reply = try AggregateReply(
            kind, count: range.clamped(to: ranks).count * (parts == .keysAndValues ? 2 : 1), context)
        try forEach(in: range, parts) { item in
            if parts != .values { try reply.append(.bulk(item.key)) }
            if parts != .keys { try reply.append(.bulk(item.value)) }
            return true
        }
        return reply.reply
    }

    /// Returns the ranks of the first `limit` items with this value. It copies no values, and reads a long value only
    /// if the length matches.
    func ranks(of value: Bytes, in range: Range<Int>, reversed: Bool, limit: Int) throws -> [Int] {
        var (walk, found) = (TreeWalk(store: store, reversed: reversed, prefetching: nil), [Int]())
        try walk.visit(root, range.clamped(to: ranks)) { [store] leaf, index, rank in
            let storedValue = leaf.value(at: index)
            if storedValue.length == value.count, try store.compare(value, with: storedValue, in: leaf) == 0 {
                try store.budget.chargeCommandMemory(Footprint.elementReferences)
                found.append(rank)
            }
            return found.count < limit
        }
        return found
    }

    private func item(_ index: Int, of leaf: TreeNode, _ parts: Parts) throws -> TreeItem {
        TreeItem(
            key: parts == .values ? [] : try store.bytes(of: leaf.key(at: index), in: leaf),
            value: parts == .keys ? [] : try store.bytes(of: leaf.value(at: index), in: leaf))
    }
}
