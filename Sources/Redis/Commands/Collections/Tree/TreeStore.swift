import KVProtocols

/// Reads, writes and counts the pages of one collection. A page is a record under the collection's tree ID.
///
/// Each page consists of `Envelope.header(.page)`, a stamp and a body. The body is either a `TreeNode`, or the byte
/// 0xFF followed by the bytes of a long field. A *field* is any key or value in the tree, not only a field of a Redis
/// hash. The *stamp* is a random number that is also stored in the link to the page, so that a stale page is detected.
/// Page numbers start at 1, and are not reused after a page is freed.
final class TreeStore {
    private static let header = Envelope.header(.page)
    /// The offset of a page's contents, after the header and the stamp.
    private static let bodyOffset = header.count + 8
    private static let longFieldMarker: UInt8 = 0xFF
    /// The number of bytes by which a field may exceed the maximum element length, for example to include a score.
    private static let lengthAllowance = 64

    /// The Redis key of the collection.
    let redisKey: Bytes
    let keyspace: Keyspace
    let budget: RequestBudget
    /// The maximum total size of a node's cells. A larger node is split.
    let maximumNodeBytes: Int
    /// The tree ID; 0 until the first page is allocated.
    private(set) var treeID: UInt64
    private(set) var pageCount: Int
    private(set) var lastPageNumber: Int
    /// The numbers of the loaded pages, for detecting a page with two parents. Such a tree is corrupt, and could make a
    /// walk take exponential time.
    private var loadedPages: Set<Int> = []
    /// The total length of the long fields that `bytes(of:in:)` has copied.
    private var copiedBytes = 0
    private lazy var pageKeyPrefix = keyspace.layout.pagesPrefix(of: treeID)

    init(redisKey: Bytes, keyspace: Keyspace, entry: Entry? = nil, lastPageNumber: Int = 0) {
        self.redisKey = redisKey
        self.keyspace = keyspace
        self.lastPageNumber = lastPageNumber
        budget = keyspace.budget
        treeID = entry?.treeID ?? 0
        pageCount = entry?.pageCount ?? 0
        // A collection's head (the record under its Redis key) holds up to two root nodes, and should not exceed the
        // store's limit on the size of a value.
        maximumNodeBytes = min(keyspace.records.limits.pageBytes, max(keyspace.records.limits.valueBytes / 2, 128))
    }

    var corruptionError: CommandError { .corrupt(redisKey) }

    /// Returns the key of the page's record. The result equals `KeyLayout.pageKey`, but the tree ID is not formatted
    /// again for every page.
    func key(of page: Int) -> Key {
        var name = Bytes()
        name.reserveCapacity(pageKeyPrefix.count + 16)
        name += pageKeyPrefix
        for shift in stride(from: (63 - (page | 1).leadingZeroBitCount) & ~3, through: 0, by: -4) {
            let digit = UInt8(page >> shift & 15)
            name.append(digit + (digit < 10 ? 0x30 : 0x57))
        }
        return Key(unchecked: name)
    }

    // MARK: Records

    /// Returns the page's whole record, including its header. Throws `corruptionError` unless the record exists and has
    /// this stamp.
    func read(_ page: Int, stamp: UInt64) throws -> Bytes {
        let record = try keyspace.records.get(key(of: page)) { bytes in
            var reader = ByteReader(bytes, offset: Self.header.count)
            return bytes.starts(with: Self.header) && (try? reader.fixed64()) == stamp
        }
        guard let record else { throw corruptionError }
        return record
    }

    func prefetch(_ pages: [Int]) throws {
        if pages.count > 1 { try keyspace.records.prefetch(pages.map(key)) }
    }

    private func write(_ page: Int, size: Int, _ body: (inout Bytes) -> Void) throws {
        var record = Bytes()
        record.reserveCapacity(Self.bodyOffset + 1 + size)
        record += Self.header
        record.appendFixed64(keyspace.stamp)
        body(&record)
        try keyspace.records.put(key(of: page), RecordSet.Value(record))
    }

    private func allocatePage() -> Int {
        if treeID == 0 {
            treeID = keyspace.newID()
            pageKeyPrefix = keyspace.layout.pagesPrefix(of: treeID)
        }
        lastPageNumber += 1
        pageCount += 1
        return lastPageNumber
    }

    // MARK: Nodes

    func child(_ index: Int, of parent: TreeNode) throws -> TreeNode {
        try budget.spend(Work.step + parent.cellCount / 2)
        if let node = parent.children[index].node { return node }
        let link = parent.link(at: index)
        let record = try read(link.page, stamp: link.stamp)
        guard let node = try? TreeNode(decoding: record, from: Self.bodyOffset), node.height == parent.height - 1,
            node.itemCount == link.count, loadedPages.insert(link.page).inserted
        else { throw corruptionError }
        try charge(decoded: node)
        (node.page, node.isStored) = (link.page, true)
        parent.attach(node, at: index)
        return node
    }

    /// Charges the budget for decoding a node. Decoded nodes are not shared between commands, so this cost applies even
    /// if the page's record is already in memory.
    func charge(decoded node: TreeNode) throws {
        try budget.spend(Work.edit + node.cellCount * Work.step / 4)
        try budget.chargeCommandMemory(node.memoryBytes)
    }

    func prefetchChildren(_ indices: Range<Int>, of parent: TreeNode) throws {
        guard indices.count > 1 else { return }
        try prefetch(indices.filter { parent.children[$0].node == nil }.map { parent.link(at: $0).page })
    }

    func newNode(height: Int) -> TreeNode {
        let node = TreeNode(height: height)
        node.page = allocatePage()
        return node
    }

    /// Deletes the node's page, but not the records that its cells refer to.
    func free(_ node: TreeNode) throws {
        pageCount -= 1
        if node.isStored { try keyspace.records.put(key(of: node.page), nil) }
    }

    /// Encodes a link to `child`. A link is the part of a branch's cell after the key. It has the current stamp, so the
    /// child must be written in the current group commit.
    func link(to child: TreeNode) -> Bytes {
        var link = Bytes()
        link.reserveCapacity(24)
        link.appendCount(child.itemCount)
        link.appendCount(child.page)
        link.appendFixed64(keyspace.stamp)
        return link
    }

    /// Writes the changed pages below a node, and updates the links to them.
    func flushChildren(of parent: TreeNode) throws {
        for (index, child) in parent.children.enumerated() {
            guard let node = child.node, node.isDirty else { continue }
            try flushChildren(of: node)
            try write(node.page, size: node.size, node.encode)
            (node.isDirty, node.isStored) = (false, true)
            parent.replaceValueOrLink(at: index, with: link(to: node))
        }
    }

    // MARK: Fields

    /// Appends an encoded field to `cell`. If the field is long, this also writes its bytes to a separate record.
    /// - Parameter old: the field being replaced, whose record is overwritten or deleted.
    func appendField(_ bytes: Bytes, isKey: Bool, to cell: inout Bytes, replacing old: TreeField? = nil) throws {
        let inlineLimit = max(maximumNodeBytes / 4, 16)
        guard bytes.count > inlineLimit else {
            cell.appendCount(bytes.count << 1)
            cell += bytes
            if let old { try free(old) }
            return
        }
        try keyspace.checkValueLength(bytes.count - Self.lengthAllowance)
        let page = old.flatMap { $0.page == 0 ? nil : $0.page } ?? allocatePage()
        try write(page, size: bytes.count) { record in
            record.append(Self.longFieldMarker)
            record += bytes
        }
        cell.appendCount(bytes.count << 1 | 1)
        // Store a prefix of a key inline, so that most comparisons need not read the record.
        cell.appendLengthPrefixed(isKey ? Array(bytes.prefix(min(inlineLimit / 2, 32))) : [])
        cell.appendCount(page)
        cell.appendFixed64(keyspace.stamp)
    }

    func free(_ field: TreeField) throws {
        guard field.page != 0 else { return }
        pageCount -= 1
        try keyspace.records.put(key(of: field.page), nil)
    }

    func bytes(of field: TreeField, in node: TreeNode) throws -> Bytes {
        guard field.length > 0 else { return [] }
        try budget.spend(Work.perValue + Work.copying(field.length))
        let bytes = try withBytes(of: field, in: node) { Array($0) }
        // Count the copies here, because `RecordSet` counts a record only once, however often it is copied.
        copiedBytes += field.page == 0 ? 0 : field.length
        let limit = keyspace.records.limits.maximumReadBytes
        guard copiedBytes <= limit else { throw CommandAbort.overLimit("reads more than \(limit) bytes") }
        return bytes
    }

    /// Returns a negative number if `bytes` sorts before the field, zero if they are equal, and otherwise a positive
    /// number.
    func compare(_ bytes: Bytes, with field: TreeField, in node: TreeNode) throws -> Int {
        try budget.spend(Work.step + Work.copying(min(bytes.count, field.length)))
        return try bytes.withUnsafeBytes { bytes in
            if field.page != 0 {
                let start = UnsafeRawBufferPointer(rebasing: bytes.prefix(field.inlineCount))
                let order = withInlineBytes(of: field, in: node) { Self.compare(start, $0) }
                if order != 0 { return order }
            }
            return try withBytes(of: field, in: node) { Self.compare(bytes, $0) }
        }
    }

    private func withBytes<Result>(of field: TreeField, in node: TreeNode, _ body: (UnsafeRawBufferPointer) -> Result)
        throws -> Result
    {
        guard field.page != 0 else { return withInlineBytes(of: field, in: node, body) }
        let (record, start) = (try read(field.page, stamp: field.stamp), Self.bodyOffset + 1)
        guard record.count == start + field.length, record[start - 1] == Self.longFieldMarker else {
            throw corruptionError
        }
        return record.withUnsafeBytes { body(UnsafeRawBufferPointer(rebasing: $0[start...])) }
    }

    private func withInlineBytes<Result>(
        of field: TreeField, in node: TreeNode, _ body: (UnsafeRawBufferPointer) -> Result
    ) -> Result {
        let range = field.inlineStart..<field.inlineStart + field.inlineCount
        return node.bytes.withUnsafeBytes { body(UnsafeRawBufferPointer(rebasing: $0[range])) }
    }

    /// Compares the bytes like `memcmp`, which this module cannot import. If one buffer is a prefix of the other, the
    /// shorter buffer sorts first.
    private static func compare(_ left: UnsafeRawBufferPointer, _ right: UnsafeRawBufferPointer) -> Int {
        let common = min(left.count, right.count)
        var offset = 0
        while offset + 8 <= common,
            left.loadUnaligned(fromByteOffset: offset, as: UInt64.self)
                == right.loadUnaligned(fromByteOffset: offset, as: UInt64.self)
        {
            offset += 8
        }
        while offset < common, left[offset] == right[offset] { offset += 1 }
        return offset < common ? Int(left[offset]) - Int(right[offset]) : left.count - right.count
    }
}
