/// The path from a root to a position in a leaf. It is valid until the tree changes.
struct TreePath {
    /// The branches from the root down. Each `index` selects the child of `node` through which the path continues.
    var branches: [(node: TreeNode, index: Int)] = []
    /// The leaf. While the path is being built, it is the lowest node reached so far.
    var leaf: TreeNode
    /// The index of a cell in `leaf`, or the leaf's `cellCount` for the position after its last cell.
    var index = 0

    /// The number of items in the tree before this position.
    var rank: Int {
        branches.reduce(index) { rank, step in step.node.children[..<step.index].reduce(rank) { $0 + $1.count } }
    }

    var isAtStart: Bool { index == 0 && branches.allSatisfy { $0.index == 0 } }
    var isAtEnd: Bool { index == leaf.cellCount && branches.allSatisfy { $0.index == $0.node.cellCount - 1 } }
}

extension Tree {
    /// The position of the key, or the position at which to insert it.
    func path(to key: Bytes) throws -> (path: TreePath, isFound: Bool) {
        var path = TreePath(leaf: root)
        while true {
            let node = path.leaf
            let (index, isFound) = try lowerBound(of: key, in: node)
            guard !node.isLeaf else {
                path.index = index
                return (path, isFound)
            }
            try descend(&path, to: isFound ? index : index - 1)
        }
    }

    /// Returns the position of the item at `rank`, which may be from 0 through `count`.
    func path(toRank rank: Int) throws -> TreePath {
        var path = TreePath(leaf: root, index: rank)
        while !path.leaf.isLeaf {
            let child = path.leaf.child(holding: path.index)
            try descend(&path, to: child.index)
            path.index = child.rank
        }
        return path
    }

    private func descend(_ path: inout TreePath, to index: Int) throws {
        if path.branches.isEmpty { path.branches.reserveCapacity(path.leaf.height) }
        path.branches.append((path.leaf, index))
        path.leaf = try store.child(index, of: path.leaf)
    }

    /// The first cell whose key does not sort before `key`. A branch's first cell has no key, and is skipped.
    private func lowerBound(of key: Bytes, in node: TreeNode) throws -> (index: Int, isFound: Bool) {
        let store = store
        var (low, high) = (node.isLeaf ? 0 : 1, node.cellCount)
        while low < high {
            let middle = (low + high) / 2
            let order = try store.compare(key, with: node.key(at: middle), in: node)
            if order == 0 { return (middle, true) }
            if order < 0 { high = middle } else { low = middle + 1 }
        }
        return (low, false)
    }
}
