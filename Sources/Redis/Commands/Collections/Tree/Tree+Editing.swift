/// Changes to leaves, and the splits and merges that follow. Each cell of a branch holds a separator key and the link
/// to one child. A long separator key is stored in a record of its own. That record belongs to the separator's cell,
/// and moves with the cell between levels.
extension Tree {
    private static let emptyField: Bytes = [0]

    /// Where an overfull node is split. After an insertion at either end of the tree, the split is next to the new
    /// item, so that the page with the old items stays full.
    private enum SplitPoint {
        case afterFirst
        case middle
        case beforeLast
    }

    func insert(_ key: Bytes, _ value: Bytes, at path: TreePath) throws {
        let splitPoint: SplitPoint = path.isAtEnd ? .beforeLast : path.isAtStart ? .afterFirst : .middle
        var cell = Bytes()
        cell.reserveCapacity(min(key.count + value.count, store.maximumNodeBytes) + 8)
        try store.appendField(key, isKey: true, to: &cell)
        try store.appendField(value, isKey: false, to: &cell)
        try store.budget.spend(Work.edit)
        try store.budget.chargeCommandMemory(2 * (cell.count + MemoryLayout<Int>.stride))
        path.leaf.insert(cell, at: path.index)
        try rebalance(path, splitPoint: splitPoint, hasShrunk: false)
    }

    func replaceValue(at path: TreePath, with value: Bytes) throws {
        try store.budget.spend(Work.edit)
        let size = path.leaf.size
        var field = Bytes()
        try store.appendField(value, isKey: false, to: &field, replacing: path.leaf.value(at: path.index))
        path.leaf.replaceValueOrLink(at: path.index, with: field)
        try rebalance(path, splitPoint: .middle, hasShrunk: path.leaf.size < size)
    }

    /// Removes the items at the ranks in `range` by editing their pages. It never rebuilds the collection.
    func removeInPlace(_ range: Range<Int>) throws {
        guard !range.isEmpty else { return }
        try remove(range, from: root)
        try collapseRoot()
    }

    /// Restores the counts and page sizes after a change to the path's leaf.
    private func rebalance(_ path: TreePath, splitPoint: SplitPoint, hasShrunk: Bool) throws {
        var child = path.leaf
        for (parent, index) in path.branches.reversed() {
            parent.childChanged(at: index)
            if isOverfull(child) {
                try split(child, at: index, of: parent, splitPoint)
            } else if hasShrunk {
                try mergeIfUnderfull(index, of: parent)
            }
            child = parent
        }
        guard isOverfull(root) else { return try collapseRoot() }
        let oldRoot = store.newNode(height: root.height + 1)
        root.swapContents(with: oldRoot)
        root.insert(Self.emptyField + store.link(to: oldRoot), at: 0, child: oldRoot)
        try split(oldRoot, at: 0, of: root, splitPoint)
    }

    // MARK: Splitting

    /// Whether the node must be split. A branch may have three children even if that exceeds a very small page size, so
    /// that the tree's height stays logarithmic.
    private func isOverfull(_ node: TreeNode) -> Bool {
        node.size > store.maximumNodeBytes && node.cellCount > (node.isLeaf ? 1 : 3)
    }

    private func split(_ left: TreeNode, at index: Int, of parent: TreeNode, _ splitPoint: SplitPoint) throws {
        let right = store.newNode(height: left.height)
        left.moveCells(from: position(of: splitPoint, in: left), to: right)
        let separator =
            left.isLeaf ? try separator(between: left, right) : right.exchangeKey(at: 0, for: Self.emptyField)
        parent.childChanged(at: index)
        parent.insert(separator + store.link(to: right), at: index + 1, child: right)
    }

    private func position(of splitPoint: SplitPoint, in node: TreeNode) -> Int {
        switch splitPoint {
        case .afterFirst: return 1
        case .beforeLast: return node.cellCount - 1
        case .middle:
            let (minimumCells, middle) = (node.isLeaf ? 1 : 2, node.offsets[0] + node.size / 2)
            let candidates = minimumCells...node.cellCount - minimumCells
            return candidates.min { abs(node.offsets[$0] - middle) < abs(node.offsets[$1] - middle) } ?? minimumCells
        }
    }

    /// The shortest prefix of the right leaf's first key that sorts after the left leaf's keys, as an encoded field.
    private func separator(between left: TreeNode, _ right: TreeNode) throws -> Bytes {
        let low = try store.bytes(of: left.key(at: left.cellCount - 1), in: left)
        let high = try store.bytes(of: right.key(at: 0), in: right)
        var commonPrefixLength = 0
        while commonPrefixLength < min(low.count, high.count), low[commonPrefixLength] == high[commonPrefixLength] {
            commonPrefixLength += 1
        }
        var field = Bytes()
        try store.appendField(Array(high.prefix(commonPrefixLength + 1)), isKey: true, to: &field)
        return field
    }

    // MARK: Removing and merging

    /// Removes items from the subtree of `node`.
    /// - Parameter range: the items' ranks within the subtree; not empty.
    private func remove(_ range: Range<Int>, from node: TreeNode) throws {
        try store.budget.spend(Work.edit + (node.isLeaf ? range.count * Work.step : 0))
        guard !node.isLeaf else {
            for index in range {
                try store.free(node.key(at: index))
                try store.free(node.value(at: index))
            }
            return node.removeCells(range)
        }
        let (first, last) = (node.child(holding: range.lowerBound), node.child(holding: range.upperBound - 1))
        try store.prefetchChildren(first.index..<last.index + 1, of: node)
        for index in (first.index...last.index).reversed() {
            let child = try store.child(index, of: node)
            let (start, end) = (
                index == first.index ? first.rank : 0, index == last.index ? last.rank + 1 : child.itemCount
            )
            try remove(start..<end, from: child)
            node.childChanged(at: index)
            if child.itemCount == 0 { try removeEmptyChild(child, at: index, of: node) }
        }
        // Of the children that the range touched, at most the first and the last remain, and they are now adjacent.
        if first.index != last.index { try mergeIfUnderfull(first.index + 1, of: node) }
        try mergeIfUnderfull(first.index, of: node)
    }

    private func removeEmptyChild(_ child: TreeNode, at index: Int, of parent: TreeNode) throws {
        try store.free(child)
        try store.free(parent.key(at: index))
        parent.removeCells(index..<index + 1)
        guard index == 0, parent.cellCount > 0 else { return }
        try store.free(parent.key(at: 0))
        parent.exchangeKey(at: 0, for: Self.emptyField)
    }

    /// Merges an underfull child with a neighbour. It does not merge if both neighbours are nearly full, because the
    /// average fill is then good enough. Children that are not loaded have not changed, and are skipped.
    private func mergeIfUnderfull(_ index: Int, of parent: TreeNode) throws {
        guard index < parent.cellCount, let node = parent.children[index].node,
            node.size < store.maximumNodeBytes / 3 || (!node.isLeaf && node.cellCount == 1)
        else { return }
        if index > 0, try mergeWithNext(index - 1, of: parent) { return try mergeIfUnderfull(index - 1, of: parent) }
        if index + 1 < parent.cellCount, try mergeWithNext(index, of: parent) {
            try mergeIfUnderfull(index, of: parent)
        }
    }

    /// Merges a child with its right sibling, unless the result would soon be split again. Returns whether it merged
    /// them.
    private func mergeWithNext(_ index: Int, of parent: TreeNode) throws -> Bool {
        let (left, right) = (try store.child(index, of: parent), try store.child(index + 1, of: parent))
        let leftCellCount = left.cellCount
        guard
            left.size + right.size <= store.maximumNodeBytes * 3 / 4
                || (!left.isLeaf && leftCellCount + right.cellCount <= 3)
        else {
            return false
        }
        if left.isLeaf {
            try store.free(parent.key(at: index + 1))
        } else {
            right.exchangeKey(at: 0, for: parent.exchangeKey(at: index + 1, for: Self.emptyField))
        }
        right.moveCells(from: 0, to: left)
        try store.free(right)
        parent.removeCells(index + 1..<index + 2)
        parent.childChanged(at: index)
        if !left.isLeaf {
            // The two children that are now adjacent could not merge while they had different parents.
            try mergeIfUnderfull(leftCellCount, of: left)
            try mergeIfUnderfull(leftCellCount - 1, of: left)
        }
        return true
    }

    private func collapseRoot() throws {
        let root = root
        while !root.isLeaf, root.cellCount <= 1 {
            guard root.cellCount == 1 else { return root.swapContents(with: TreeNode(height: 0)) }
            let child = try store.child(0, of: root)
            root.swapContents(with: child)
            // `child` now holds the old root's cell, which points to `child` and would be a reference cycle.
            child.removeCells(0..<1)
            try store.free(child)
        }
    }
}
