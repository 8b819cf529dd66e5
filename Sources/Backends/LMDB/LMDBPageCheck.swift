#if LMDB
import CLMDB

import Glibc

/// Checks, before a database is used, that its pages are consistent with each other.
///
/// LMDB does not checksum its pages. One flipped bit in a page can hide records or revert them, without any error. Once
/// a page in use is mistaken for a free page, later commits spread the corruption. This check therefore verifies every
/// invariant that LMDB relies on: each page is used once, keys ascend within and across pages, and the page and entry
/// counts match the meta page. Flipped bits inside records are detected by the records' own checksums.
final class LMDBPageCheck {
    /// The maximum number of leaf pages (1 GiB) in a tree that is checked completely. In a larger tree only the branch
    /// pages are read, which are about 1% of all pages, so that startup does not have to read all of a large file.
    private static let maximumCheckedLeaves: UInt64 = 1 << 18
    /// The number of meta pages at the beginning of the file.
    private static let metaPageCount: UInt64 = 2
    private static let maximumTreeDepth = 32
    private static let wordLength = 8

    private enum KeyOrder {
        case bytes
        /// Keys are integers in native byte order. Only the free list has this order, so it also identifies that tree.
        case numbers
    }

    private let file: mdb_filehandle_t
    private let pageLength: Int
    /// The number of pages according to the meta page, including free pages. The file may be longer.
    private let pageCount: UInt64
    /// The number of pages in the file. LMDB does not write pages that a transaction allocated and then freed, so a
    /// valid file may lack free pages at its end.
    private let storedPageCount: UInt64
    /// A bitmap of the visited pages.
    private var visited: [UInt64]
    /// Holds one page for each level of a tree, and one overflow page.
    private let buffer: UnsafeMutableRawBufferPointer

    // The state of the tree that is being checked.
    private var order = KeyOrder.bytes
    private var readsLeaves = true
    private var readsOverflow = true
    /// The greatest key so far. `isSeparator` is `true` if it is a separator key from a branch page, which the next
    /// leaf key may equal.
    private var lastKey: (key: [UInt8], isSeparator: Bool)?
    private var branchPages: UInt64 = 0
    private var leafPages: UInt64 = 0
    private var overflowPages: UInt64 = 0
    private var entries: UInt64 = 0

    /// Checks the latest committed state of an open environment that has no writer.
    /// - Throws: `.inconsistentPages` if the pages are inconsistent. If a disk block is unreadable and the file lacks
    ///   no pages, the check stops early without throwing. That read error is reported later, when the block's content
    ///   is needed.
    static func run(_ environment: OpaquePointer) throws(LMDBError) {
        var information = MDB_envinfo()
        var statistics = MDB_stat()
        var file: mdb_filehandle_t = -1
        try LMDBError.check(mdb_env_info(environment, &information))
        try LMDBError.check(mdb_env_stat(environment, &statistics))
        try LMDBError.check(mdb_env_get_fd(environment, &file))
        var status = stat()
        guard fstat(file, &status) == 0 else { throw LMDBError(code: errno) }
        let (pageLength, pages) = (Int(statistics.ms_psize), try information.pageCount())
        guard 512...65_536 ~= pageLength, pageLength.nonzeroBitCount == 1, information.me_last_txnid >= 0 else {
            throw .inconsistentPages
        }
        let stored = min(pages, Int(status.st_size) / pageLength)
        // Each page that is missing from the end of the file needs an eight-byte entry in the free list. This check
        // also bounds the memory for `visited`.
        guard pages - stored <= Int(status.st_size) / wordLength else { throw .truncated }
        let check = LMDBPageCheck(file, pageLength: pageLength, pageCount: UInt64(pages), stored: UInt64(stored))
        do throws(LMDBError) {
            try check.run(commitNumber: UInt64(information.me_last_txnid))
        } catch  where error.isUnreadable && stored == pages {}
    }

    private init(_ file: mdb_filehandle_t, pageLength: Int, pageCount: UInt64, stored: UInt64) {
        self.file = file
        self.pageLength = pageLength
        self.pageCount = pageCount
        storedPageCount = stored
        visited = [UInt64](repeating: 0, count: Int(pageCount / 64) + 1)
        buffer = .allocate(byteCount: pageLength * (LMDBPageCheck.maximumTreeDepth + 1), alignment: 8)
    }

    deinit { buffer.deallocate() }

    private func run(commitNumber: UInt64) throws(LMDBError) {
        for page in 0..<LMDBPageCheck.metaPageCount { try markVisited(page) }
        // Commits alternate between the two meta pages.
        let metaPage = try read(commitNumber % LMDBPageCheck.metaPageCount, level: 0).bytes
        // The trees follow the page header and 24 bytes: u32 magic number, u32 version, u64 address, u64 length of the
        // map.
        let freeList = LMDBTree(UnsafeRawBufferPointer(rebasing: metaPage[(LMDBPage.headerLength + 24)...]))
        let main = LMDBTree(
            UnsafeRawBufferPointer(rebasing: metaPage[(LMDBPage.headerLength + 24 + LMDBTree.length)...]))
        // The last page number and the commit number follow the trees. LMDB selects the meta page with the higher
        // commit number when it opens the file, and selects by that number's parity afterwards. Both rules must select
        // the same page.
        let commitOffset = LMDBPage.headerLength + 24 + 2 * LMDBTree.length + LMDBPageCheck.wordLength
        try require(metaPage.loadUnaligned(fromByteOffset: commitOffset, as: UInt64.self) == commitNumber)
        // The free list's flags also include the environment's flags.
        try require(Int32(freeList.flags) & (MDB_DUPSORT | MDB_INTEGERKEY) == MDB_INTEGERKEY)
        try check(main, .bytes)
        try check(freeList, .numbers)
        guard (storedPageCount..<pageCount).allSatisfy(isVisited) else { throw .truncated }
    }

    // MARK: Trees

    private func check(_ tree: LMDBTree, _ order: KeyOrder) throws(LMDBError) {
        guard !tree.isEmpty else { return try require(tree.entries == 0 && tree.leafPages == 0) }
        try require(1...LMDBPageCheck.maximumTreeDepth ~= tree.depth && (order == .numbers || tree.flags == 0))
        self.order = order
        readsLeaves = tree.leafPages <= LMDBPageCheck.maximumCheckedLeaves || order == .numbers
        readsOverflow = min(tree.entries, tree.overflowPages) <= LMDBPageCheck.maximumCheckedLeaves
        (lastKey, branchPages, leafPages, overflowPages, entries) = (nil, 0, 0, 0, 0)
        try descend(to: tree.root, level: 0, of: tree.depth)
        try require(branchPages == tree.branchPages && leafPages == tree.leafPages)
        guard readsLeaves else { return }
        try require(entries == tree.entries)
        try require(readsOverflow ? overflowPages == tree.overflowPages : overflowPages <= tree.overflowPages)
    }

    private func descend(to number: UInt64, level: Int, of depth: Int) throws(LMDBError) {
        try markVisited(number)
        let isBranch = level < depth - 1
        if isBranch { branchPages += 1 } else { leafPages += 1 }
        guard isBranch || readsLeaves else { return }
        let page = try read(number, level: level)
        try require(page.number == number && page.kind == (isBranch ? .branch : .leaf) && page.hasValidHeader)
        try require(page.nodeCount > 0)
        for index in 0..<page.nodeCount {
            guard let node = page.node(index, isBranch: isBranch) else { throw .inconsistentPages }
            // LMDB never looks at the first key of a branch.
            if !isBranch || index > 0 { try checkKeyOrder(node.key, isSeparator: isBranch) }
            if isBranch { try descend(to: node.child, level: level + 1, of: depth) } else { try check(node) }
        }
    }

    private func checkKeyOrder(_ key: UnsafeRawBufferPointer, isSeparator: Bool) throws(LMDBError) {
        try require(order == .bytes || key.count == LMDBPageCheck.wordLength)
        if let lastKey {
            let isOrdered = lastKey.key.withUnsafeBytes { previous in
                precedes(previous, key) || lastKey.isSeparator && !isSeparator && previous.elementsEqual(key)
            }
            try require(isOrdered)
        }
        lastKey = (Array(key), isSeparator)
    }

    private func precedes(_ left: UnsafeRawBufferPointer, _ right: UnsafeRawBufferPointer) -> Bool {
        switch order {
        case .bytes: left.lexicographicallyPrecedes(right)
        case .numbers: left.loadUnaligned(as: UInt64.self) < right.loadUnaligned(as: UInt64.self)
        }
    }

    private func check(_ node: LMDBPage.Node) throws(LMDBError) {
        entries += 1
        var firstOverflowPage: UInt64?
        if let length = node.overflowLength {
            let first = node.value.loadUnaligned(as: UInt64.self)
            let count = try overflowPageCount(at: first, length: length)
            try require(first < pageCount && count <= pageCount - first)
            for page in first..<(first + count) { try markVisited(page) }
            overflowPages += count
            firstOverflowPage = first
        }
        if order == .numbers { return try checkFreeListEntry(try readWords(of: node, at: firstOverflowPage)) }
        try require(!node.isTree)
    }

    /// Returns the page count from the overflow header, because LMDB frees that many pages. The count may be more than
    /// the value needs, because a value that replaces a longer value keeps all of its pages.
    private func overflowPageCount(at first: UInt64, length: Int) throws(LMDBError) -> UInt64 {
        let needed = UInt64((LMDBPage.headerLength - 1 + length) / pageLength + 1)
        guard readsOverflow, first < storedPageCount else { return needed }
        let page = try read(first, level: LMDBPageCheck.maximumTreeDepth)
        try require(page.number == first && page.kind == .overflow && page.overflowPages >= needed)
        return page.overflowPages
    }

    /// Checks an entry of the free list: the number of pages that a commit freed, followed by their page numbers.
    private func checkFreeListEntry(_ words: [UInt64]) throws(LMDBError) {
        guard let count = words.first, count < words.count else { throw .inconsistentPages }
        for page in words[1...].prefix(Int(count)) { try markVisited(page, isFree: true) }
    }

    private func readWords(of node: LMDBPage.Node, at page: UInt64?) throws(LMDBError) -> [UInt64] {
        let length = node.overflowLength ?? node.value.count
        var words = [UInt64](repeating: 0, count: length / LMDBPageCheck.wordLength)
        let isRead = words.withUnsafeMutableBytes { words in
            guard let page else {
                words.copyMemory(from: UnsafeRawBufferPointer(rebasing: node.value.prefix(words.count)))
                return true
            }
            return pread(file, words.baseAddress, words.count, offset(of: page) + off_t(LMDBPage.headerLength))
                == words.count
        }
        guard isRead else { throw .unreadable }
        return words
    }

    // MARK: Pages

    /// Reads a page into the part of `buffer` for the tree level `level`. The page is valid until the next read at that
    /// level.
    private func read(_ number: UInt64, level: Int) throws(LMDBError) -> LMDBPage {
        let destination = UnsafeMutableRawBufferPointer(
            rebasing: buffer[(level * pageLength)..<((level + 1) * pageLength)])
        let count = pread(file, destination.baseAddress, pageLength, offset(of: number))
        if count < 0 { throw .unreadable }
        try require(count == pageLength)
        return LMDBPage(bytes: UnsafeRawBufferPointer(destination))
    }

    private func offset(of page: UInt64) -> off_t { off_t(page) * off_t(pageLength) }

    private func isVisited(_ number: UInt64) -> Bool { visited[Int(number / 64)] & (1 << (number % 64)) != 0 }

    private func markVisited(_ number: UInt64, isFree: Bool = false) throws(LMDBError) {
        try require(number < pageCount && !isVisited(number))
        guard isFree || number < storedPageCount else { throw .truncated }
        visited[Int(number / 64)] |= 1 << (number % 64)
    }

    private func require(_ condition: Bool) throws(LMDBError) {
        guard condition else { throw .inconsistentPages }
    }
}
#endif
