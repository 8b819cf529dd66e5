/// The location of a key or value in a B-tree node (`TreeNode`). A field is stored as a varint, `length << 1 | isLong`.
/// A short field's bytes follow. A long field's bytes are in a separate record, so the varint is followed by a prefix
/// of the bytes (with its length), the record's page number (varint) and the record's stamp.
///
/// A *stamp* is a random number that is stored both in a record and in the link to it, so that a stale record is
/// detected.
struct TreeField {
    /// The field's full length in bytes, even if only a prefix is in the node.
    var length: Int
    /// The offset of the field's bytes in the node. For a long field, only a prefix is there.
    var inlineStart: Int
    /// The number of the field's bytes that are in the node.
    var inlineCount: Int
    /// The page number of a long field's record; 0 for a short field.
    var page = 0
    var stamp: UInt64 = 0
    /// The offset of the first byte after the field.
    var end: Int
}

/// A leaf or branch of a B-tree, kept in its stored form: the height (one byte, 0 for a leaf) and then the cells.
///
/// A leaf's cell is a key field and a value field. A branch's cell is a key field, and the child's item count (varint),
/// page number (varint) and stamp. A branch cell's key is greater than all keys of the previous child, and at most the
/// smallest key of the cell's child. The first cell's key is empty.
final class TreeNode {
    /// A height far above that of any real tree. It bounds the recursion over corrupt pages.
    private static let maximumHeight = 48
    private static let maximumItemCount = 1 << 48

    struct Child {
        /// The child's item count. It is always current, whereas the cell's count and stamp are updated only when the
        /// child is written.
        var count: Int
        /// The child's node; `nil` until it is loaded.
        var node: TreeNode?
    }

    private(set) var height: Int
    /// The encoded cells. The record's header may precede them, so that a page that is only read need not be copied.
    private(set) var bytes: Bytes = []
    /// The offset of each cell in `bytes`, followed by the end of the last cell.
    private(set) var offsets: [Int] = [0]
    /// One entry for each cell of a branch; empty in a leaf.
    private(set) var children: [Child] = []
    /// The number of items in the subtree.
    private(set) var itemCount = 0
    /// The node's page number; 0 for a root.
    var page = 0
    var isDirty = true
    /// Whether a record exists for the node's page.
    var isStored = false

    init(height: Int) { self.height = height }

    /// Decodes a node. It validates every cell, so that the accessors cannot fail.
    /// - Throws: `MalformedBytes`.
    init(decoding bytes: Bytes, from start: Int) throws {
        guard start < bytes.count, bytes[start] <= Self.maximumHeight else { throw MalformedBytes() }
        let height = Int(bytes[start])
        var (offsets, children, itemCount) = ([start + 1], [Child](), 0)
        try bytes.withUnsafeBufferPointer { buffer in
            var reader = CellReader(buffer, at: start + 1)
            while reader.offset < buffer.count {
                reader.skipField()
                if height == 0 {
                    reader.skipField()
                    itemCount += 1
                } else {
                    let link = reader.readLink()
                    guard link.count > 0, link.page > 0 else { throw MalformedBytes() }
                    children.append(Child(count: link.count))
                    itemCount += link.count
                }
                guard reader.isValid, itemCount < Self.maximumItemCount else { throw MalformedBytes() }
                // Reserve capacity based on the first cell's size, because cells tend to be alike. Reserving much more
                // would waste memory, because a long iteration keeps the offsets of every page.
                if offsets.count == 1 {
                    offsets.reserveCapacity(min(buffer.count / (reader.offset - start - 1), 1_024) + 8)
                }
                offsets.append(reader.offset)
            }
        }
        guard height == 0 || itemCount > 0 else { throw MalformedBytes() }
        self.height = height
        self.bytes = bytes
        self.offsets = offsets
        self.children = children
        self.itemCount = itemCount
        isDirty = false
    }

    func encode(to output: inout Bytes) {
        output.append(UInt8(height))
        output.append(contentsOf: bytes[offsets[0]...])
    }

    // MARK: Reading

    var isLeaf: Bool { height == 0 }
    var cellCount: Int { offsets.count - 1 }
    /// The total size of the cells in bytes.
    var size: Int { bytes.count - offsets[0] }

    /// The memory that the node needs in addition to its record.
    var memoryBytes: Int {
        Footprint.record + offsets.capacity * MemoryLayout<Int>.stride + children.capacity * MemoryLayout<Child>.stride
    }

    func key(at index: Int) -> TreeField { field(at: offsets[index]) }
    func value(at index: Int) -> TreeField { field(at: key(at: index).end) }

    func link(at index: Int) -> (count: Int, page: Int, stamp: UInt64) {
        bytes.withUnsafeBufferPointer { buffer in
            var reader = CellReader(buffer, at: offsets[index])
            reader.skipField()
            return reader.readLink()
        }
    }

    /// Returns the index of the child that holds `rank`, and the rank within that child. A rank equal to `itemCount`
    /// maps to the end of the last child.
    func child(holding rank: Int) -> (index: Int, rank: Int) {
        var (index, start) = (0, 0)
        if rank < itemCount / 2 {
            while rank >= start + children[index].count { (index, start) = (index + 1, start + children[index].count) }
        } else {
            (index, start) = (children.count, itemCount)
            repeat { (index, start) = (index - 1, start - children[index - 1].count) } while rank < start
        }
        return (index, rank - start)
    }

    private func field(at offset: Int) -> TreeField {
        bytes.withUnsafeBufferPointer { buffer in
            var reader = CellReader(buffer, at: offset)
            return reader.readField()
        }
    }

    // MARK: Changing

    /// Inserts an encoded cell at `index`.
    /// - Parameter child: the node that the cell links to, if this node is a branch.
    func insert(_ cell: Bytes, at index: Int, child: TreeNode? = nil) {
        offsets.insert(offsets[index], at: index)
        splice(offsets[index]..<offsets[index], with: cell, inCell: index)
        if let child { children.insert(Child(count: child.itemCount, node: child), at: index) }
        itemCount += child?.itemCount ?? 1
    }

    func removeCells(_ range: Range<Int>) {
        let removed = offsets[range.lowerBound]..<offsets[range.upperBound]
        offsets.removeSubrange(range.lowerBound + 1..<range.upperBound + 1)
        splice(removed, with: [], inCell: range.lowerBound)
        itemCount -= isLeaf ? range.count : children[range].reduce(0) { $0 + $1.count }
        if !isLeaf { children.removeSubrange(range) }
    }

    /// Replaces a cell's key with an encoded field, and returns the old encoded field.
    @discardableResult
    func exchangeKey(at index: Int, for field: Bytes) -> Bytes {
        let range = offsets[index]..<key(at: index).end
        defer { splice(range, with: field, inCell: index) }
        return Array(bytes[range])
    }

    /// Replaces the part of a cell after the key: a leaf's value or a branch's link.
    func replaceValueOrLink(at index: Int, with tail: Bytes) {
        splice(key(at: index).end..<offsets[index + 1], with: tail, inCell: index)
    }

    func attach(_ child: TreeNode, at index: Int) { children[index].node = child }

    /// Updates the counts and marks this node dirty. Must be called after every change to a child.
    func childChanged(at index: Int) {
        let count = children[index].node?.itemCount ?? children[index].count
        itemCount += count - children[index].count
        children[index].count = count
        isDirty = true
    }

    /// Moves the cells starting at `index` to the end of another node of the same height.
    func moveCells(from index: Int, to other: TreeNode) {
        let (shift, before) = (other.bytes.count - offsets[index], itemCount)
        other.bytes += bytes[offsets[index]...]
        other.offsets += offsets[(index + 1)...].lazy.map { $0 + shift }
        if !isLeaf { other.children += children[index...] }
        removeCells(index..<cellCount)
        other.itemCount += before - itemCount
        other.isDirty = true
    }

    /// Exchanges the nodes' contents but not their pages, so that a root can gain or lose a level.
    func swapContents(with other: TreeNode) {
        swap(&height, &other.height)
        swap(&bytes, &other.bytes)
        swap(&offsets, &other.offsets)
        swap(&children, &other.children)
        swap(&itemCount, &other.itemCount)
        (isDirty, other.isDirty) = (true, true)
    }

    private func splice(_ range: Range<Int>, with new: Bytes, inCell index: Int) {
        bytes.replaceSubrange(range, with: new)
        isDirty = true
        let shift = new.count - range.count
        guard shift != 0 else { return }
        offsets.withUnsafeMutableBufferPointer { offsets in
            var offsetIndex = index + 1
            while offsetIndex < offsets.count {
                offsets[offsetIndex] += shift
                offsetIndex += 1
            }
        }
    }
}
