#if LMDB
/// One page of a database as LMDB writes it (data version 1, 64-bit, native byte order). "Node" is LMDB's term for an
/// entry in a page.
///
///     header  u64 page number, u16 unused, u16 flags, u16 end of the offsets, u16 beginning of the nodes
///     offsets u16 for each node, in key order
///     node    u32 length of the value, u16 flags, u16 length of the key; the key; the value, or its location
///             in a branch the first six bytes are the number of the child page, and nothing follows the key
struct LMDBPage {
    static let headerLength = 16
    private static let nodeHeaderLength = 8

    enum Kind: UInt16 {
        case branch = 1
        case leaf = 2
        case overflow = 4
    }

    let bytes: UnsafeRawBufferPointer

    var number: UInt64 { load(0) }
    /// The page's kind, or `nil` if it is of a kind that does not occur in a tree.
    var kind: Kind? { Kind(rawValue: load(10)) }

    /// The number of pages that an overflow value occupies. Valid only in the first page of that value.
    var overflowPages: UInt64 { UInt64(load(12) as UInt32) }

    private var offsetsEnd: Int { Int(load(12) as UInt16) }
    private var nodesStart: Int { Int(load(14) as UInt16) }
    var nodeCount: Int { (offsetsEnd - LMDBPage.headerLength) / 2 }

    /// Whether the header is well formed: the offsets end before the nodes begin.
    var hasValidHeader: Bool {
        offsetsEnd >= LMDBPage.headerLength && offsetsEnd % 2 == 0 && offsetsEnd <= nodesStart
            && nodesStart <= bytes.count
    }

    private func load<Number: FixedWidthInteger & BitwiseCopyable>(_ offset: Int) -> Number {
        bytes.loadUnaligned(fromByteOffset: offset, as: Number.self)
    }

    /// A node whose key and value are within the bounds of the page.
    struct Node {
        let key: UnsafeRawBufferPointer
        let value: UnsafeRawBufferPointer
        /// The child's page number. Valid only in a branch.
        let child: UInt64
        /// The length of the value if it is stored in overflow pages. `value` then holds the number of the first such
        /// page.
        let overflowLength: Int?
        /// Whether the value describes another tree.
        let isTree: Bool
    }

    /// Parses the node at `index`.
    /// - Parameter index: less than `nodeCount`. The page must satisfy `hasValidHeader`.
    /// - Returns: `nil` if the node does not fit into the page.
    func node(_ index: Int, isBranch: Bool) -> Node? {
        let start = Int(load(LMDBPage.headerLength + 2 * index) as UInt16)
        guard start >= nodesStart, start + LMDBPage.nodeHeaderLength <= bytes.count else { return nil }
        let flags: UInt16 = load(start + 4)
        let keyStart = start + LMDBPage.nodeHeaderLength
        let keyEnd = keyStart + Int(load(start + 6) as UInt16)
        let length = Int(load(start) as UInt32)
        let isOverflow = !isBranch && flags & 1 != 0
        let valueEnd = keyEnd + (isBranch ? 0 : isOverflow ? MemoryLayout<UInt64>.size : length)
        guard valueEnd <= bytes.count, isBranch || flags <= 2 else { return nil }
        return Node(
            key: UnsafeRawBufferPointer(rebasing: bytes[keyStart..<keyEnd]),
            value: UnsafeRawBufferPointer(rebasing: bytes[keyEnd..<valueEnd]),
            child: UInt64(length) | UInt64(flags) << 32, overflowLength: isOverflow ? length : nil,
            isTree: !isBranch && flags & 2 != 0)
    }
}

/// The descriptor of a tree, as stored in the meta pages: a u32 that is not read here, u16 flags, u16 depth, then u64
/// counts of the branch pages, leaf pages, overflow pages and entries, and the u64 root page number.
struct LMDBTree {
    static let length = 48
    /// The root page number of an empty tree.
    private static let emptyRoot = UInt64.max

    let flags: UInt16
    let depth: Int
    let branchPages, leafPages, overflowPages, entries, root: UInt64

    var isEmpty: Bool { root == LMDBTree.emptyRoot }

    /// - Parameter bytes: at least `length` bytes.
    init(_ bytes: UnsafeRawBufferPointer) {
        func word(_ index: Int) -> UInt64 { bytes.loadUnaligned(fromByteOffset: 8 * index, as: UInt64.self) }
        flags = bytes.loadUnaligned(fromByteOffset: 4, as: UInt16.self)
        depth = Int(bytes.loadUnaligned(fromByteOffset: 6, as: UInt16.self))
        branchPages = word(1)
        leafPages = word(2)
        overflowPages = word(3)
        entries = word(4)
        root = word(5)
    }
}
#endif
