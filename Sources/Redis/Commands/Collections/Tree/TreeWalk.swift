/// Visits a range of a tree's items in either direction. It prefetches about as much as it has already visited, so a
/// long walk reads in large batches and a short walk reads little more than it needs.
struct TreeWalk {
    private static let maximumBatchCount = 128
    private static let maximumBatchBytes = 4 << 20

    private let store: TreeStore
    private let isReversed: Bool
    /// Whether to prefetch the separate records of long keys, long values or both; `nil` for neither.
    private let prefetchedParts: Tree.Parts?
    private var visitedLeaves = 0
    private var visitedItems = 0

    init(store: TreeStore, reversed: Bool, prefetching prefetchedParts: Tree.Parts?) {
        self.store = store
        isReversed = reversed
        self.prefetchedParts = prefetchedParts
    }

    /// Calls `body` with a leaf, the index of a cell in it and the cell's rank, until `body` returns false.
    /// - Parameters:
    ///   - range: the ranks to visit, relative to the node's first item.
    ///   - baseRank: the rank that the node's first item has in the whole tree.
    /// - Returns: whether the walk reached the end of the range.
    @discardableResult
    mutating func visit(
        _ node: TreeNode, _ range: Range<Int>, baseRank: Int = 0, _ body: (TreeNode, Int, Int) throws -> Bool
    ) throws -> Bool {
        guard !range.isEmpty else { return true }
        guard !node.isLeaf else { return try visitLeaf(node, range, baseRank: baseRank, body) }
        let (first, last) = (node.child(holding: range.lowerBound), node.child(holding: range.upperBound - 1))
        var pending = first.index..<last.index + 1
        // The rank, within the node, of the boundary between visited and pending children.
        var boundaryRank =
            isReversed
            ? range.upperBound - 1 - last.rank + node.children[last.index].count : range.lowerBound - first.rank
        while !pending.isEmpty {
            let batch = takeBatch(node.height == 1 ? visitedLeaves : 1, from: &pending)
            try store.prefetchChildren(batch, of: node)
            for step in 0..<batch.count {
                let child = try store.child(index(step, in: batch), of: node)
                let start = isReversed ? boundaryRank - child.itemCount : boundaryRank
                boundaryRank = isReversed ? start : start + child.itemCount
                let part = (range.lowerBound - start..<range.upperBound - start).clamped(to: 0..<child.itemCount)
                guard try visit(child, part, baseRank: baseRank + start, body) else { return false }
            }
        }
        return true
    }

    private mutating func visitLeaf(
        _ leaf: TreeNode, _ range: Range<Int>, baseRank: Int, _ body: (TreeNode, Int, Int) throws -> Bool
    ) throws -> Bool {
        visitedLeaves += 1
        var pending = range
        while !pending.isEmpty {
            let batch = takeBatch(visitedItems, from: &pending)
            try store.budget.spend(batch.count * Work.step)
            visitedItems += batch.count
            try prefetchFields(batch, of: leaf)
            for step in 0..<batch.count {
                let index = index(step, in: batch)
                guard try body(leaf, index, baseRank + index) else { return false }
            }
        }
        return true
    }

    private func prefetchFields(_ cells: Range<Int>, of leaf: TreeNode) throws {
        guard let prefetchedParts, cells.count > 1, store.pageCount > 0 else { return }
        var (pages, bytes) = ([Int](), 0)
        func add(_ field: TreeField) {
            guard field.page != 0, bytes < Self.maximumBatchBytes else { return }
            pages.append(field.page)
            bytes += field.length
        }
        for index in cells {
            if prefetchedParts != .values { add(leaf.key(at: index)) }
            if prefetchedParts != .keys { add(leaf.value(at: index)) }
        }
        try store.prefetch(pages)
    }

    private func takeBatch(_ requestedCount: Int, from pending: inout Range<Int>) -> Range<Int> {
        let count = min(max(requestedCount, 1), Self.maximumBatchCount)
        defer { pending = isReversed ? pending.dropLast(count) : pending.dropFirst(count) }
        return isReversed ? pending.suffix(count) : pending.prefix(count)
    }

    private func index(_ step: Int, in batch: Range<Int>) -> Int {
        isReversed ? batch.upperBound - 1 - step : batch.lowerBound + step
    }
}
