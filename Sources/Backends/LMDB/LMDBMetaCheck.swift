#if LMDB
import Glibc

/// Checks the two meta pages before LMDB reads them, because LMDB trusts their fields. With corrupt fields, LMDB might
/// try to map a file that claims to be petabytes long and report that it is out of memory, or silently open the older
/// of the two commits.
enum LMDBMetaCheck {
    /// The largest valid difference between the two commit numbers. They are consecutive, or three apart if a failed
    /// sync lost a meta page.
    private static let maximumCommitGap: UInt64 = 3

    /// The fields of a meta page. They follow the page header in this order: u32 magic number, u32 version, u64
    /// address, u64 length of the map, the tree of free pages (its first u32 is the page length), the main tree, u64
    /// last page, u64 commit number.
    private struct MetaPage {
        private static let treesOffset = LMDBPage.headerLength + 24
        private static let lastPageOffset = treesOffset + 2 * LMDBTree.length

        let magic, version, pageLength: UInt32
        let freeList: LMDBTree
        let lastPage, commitNumber: UInt64

        var hasKnownFormat: Bool { magic == 0xBEEF_C0DE && version == 1 }

        /// Reads a meta page. Fails if the bytes are missing or unreadable.
        init?(_ file: Int32, at offset: off_t) {
            let bytes = UnsafeMutableRawBufferPointer.allocate(byteCount: MetaPage.lastPageOffset + 16, alignment: 8)
            defer { bytes.deallocate() }
            guard pread(file, bytes.baseAddress, bytes.count, offset) == bytes.count else { return nil }
            magic = bytes.load(fromByteOffset: LMDBPage.headerLength, as: UInt32.self)
            version = bytes.load(fromByteOffset: LMDBPage.headerLength + 4, as: UInt32.self)
            pageLength = bytes.load(fromByteOffset: MetaPage.treesOffset, as: UInt32.self)
            freeList = LMDBTree(UnsafeRawBufferPointer(rebasing: bytes[MetaPage.treesOffset...]))
            lastPage = bytes.load(fromByteOffset: MetaPage.lastPageOffset, as: UInt64.self)
            commitNumber = bytes.load(fromByteOffset: MetaPage.lastPageOffset + 8, as: UInt64.self)
        }
    }

    /// Checks the meta pages in the directory `path`. A file that is unreadable, too short or not an LMDB file is left
    /// for LMDB to report.
    /// - Throws: `.inconsistentPages` or `.truncated` for values that LMDB cannot have written.
    static func run(_ path: String) throws(LMDBError) {
        let file = open("\(path)/data.mdb", O_RDONLY | O_CLOEXEC)
        guard file >= 0 else { throw LMDBError(code: errno) }
        defer { close(file) }
        var status = stat()
        guard fstat(file, &status) == 0 else { throw LMDBError(code: errno) }
        guard let first = MetaPage(file, at: 0), let second = MetaPage(file, at: off_t(first.pageLength)),
            first.hasKnownFormat || second.hasKnownFormat
        else { return }
        guard first.hasKnownFormat, second.hasKnownFormat, first.pageLength == second.pageLength,
            512...65_536 ~= first.pageLength
        else { throw .inconsistentPages }
        // Commits alternate between the two pages. Before the first commit, both have the commit number 0, and they are
        // the only pages in use.
        let (older, newer) = first.commitNumber < second.commitNumber ? (first, second) : (second, first)
        guard first.commitNumber % 2 == 0,
            second.commitNumber % 2 == 1 || newer.commitNumber == 0 && second.lastPage == 1,
            newer.commitNumber - older.commitNumber <= maximumCommitGap
        else { throw .inconsistentPages }
        try requireLength(of: newer, fileLength: UInt64(status.st_size))
    }

    /// Checks that the file is long enough. A valid file may lack pages at its end, but each missing page has an
    /// eight-byte entry in the free list.
    private static func requireLength(of meta: MetaPage, fileLength: UInt64) throws(LMDBError) {
        let storedPageCount = fileLength / UInt64(meta.pageLength)
        let freeListPageCount =
            min(meta.freeList.leafPages, storedPageCount) + min(meta.freeList.overflowPages, storedPageCount)
        guard meta.lastPage < storedPageCount + freeListPageCount * UInt64(meta.pageLength / 8) else {
            throw .truncated
        }
    }
}
#endif
