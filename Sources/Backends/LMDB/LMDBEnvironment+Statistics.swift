#if LMDB
import CLMDB
import KVProtocols

import Glibc

extension LMDBEnvironment {
    private static let freeListDatabase: MDB_dbi = 0
    /// The number of meta pages at the beginning of the file.
    private static let metaPageCount = 2
    /// The operator is notified when a read transaction of another process prevents the reuse of at least this many
    /// free bytes.
    private static let noticeThresholdBytes = 256 << 20

    /// Returns the statistics. LMDB and the file system maintain all of them except the number of metadata entries,
    /// which is counted here.
    func statistics() throws(StorageError) -> BackendStatistics {
        try read { transaction throws(LMDBError) in try statistics(transaction) }
    }

    private func statistics(_ transaction: OpaquePointer) throws(LMDBError) -> BackendStatistics {
        var treeStatistics = MDB_stat()
        var freeListStatistics = MDB_stat()
        var information = MDB_envinfo()
        var file: mdb_filehandle_t = -1
        try LMDBError.check(mdb_stat(transaction, database, &treeStatistics))
        try LMDBError.check(mdb_stat(transaction, LMDBEnvironment.freeListDatabase, &freeListStatistics))
        try LMDBError.check(mdb_env_info(mdb_txn_env(transaction), &information))
        try LMDBError.check(mdb_env_get_fd(mdb_txn_env(transaction), &file))
        var status = stat()
        var disk = statvfs()
        guard fstat(file, &status) == 0, fstatvfs(file, &disk) == 0 else { throw LMDBError(code: errno) }
        try LMDBEnvironment.requireFileExists(of: mdb_txn_env(transaction))
        let pages = try information.pageCount()
        guard treeStatistics.isPlausible, freeListStatistics.isPlausible else { throw .inconsistentPages }
        let freeBytes =
            max(0, pages - LMDBEnvironment.metaPageCount - treeStatistics.pages - freeListStatistics.pages)
            * Int(treeStatistics.ms_psize)
        let pinnedSpace = try self.pinnedSpace(transaction, of: freeBytes)
        var statistics = BackendStatistics(
            keys: UInt64(max(0, treeStatistics.ms_entries - (try metadataCount(transaction)))),
            bytesOnDisk: UInt64(status.st_blocks) * 512,
            bytesFree: FreeBytes.of(blocks: disk.f_blocks, available: disk.f_bavail, blockSize: disk.f_frsize),
            details: [
                ("map_bytes", UInt64(information.me_mapsize)),
                ("pages", UInt64(pages)),
                ("tree_depth", UInt64(treeStatistics.ms_depth)),
                ("transactions", UInt64(truncatingIfNeeded: information.me_last_txnid)),
            ], bytesReusable: UInt64(freeBytes - pinnedSpace.bytes), notice: pinnedSpace.notice)
        statistics.isKeyCountExact = true
        return statistics
    }

    /// Returns the number of free bytes that cannot be reused because of another process's read transaction, and a
    /// notice for the operator. The notice is empty if that number is below `noticeThresholdBytes`.
    private func pinnedSpace(_ transaction: OpaquePointer, of freeBytes: Int) throws(LMDBError) -> (
        bytes: Int, notice: String
    ) {
        guard freeBytes >= LMDBEnvironment.noticeThresholdBytes,
            let reader = LMDBExternalReader.oldest(in: mdb_txn_env(transaction))
        else { return (0, "") }
        let bytes = min(try bytesFreed(since: reader.commitNumber, transaction), freeBytes)
        guard bytes >= LMDBEnvironment.noticeThresholdBytes else { return (bytes, "") }
        return (
            bytes,
            """
            process \(reader.pid) has a long-running read transaction on data.mdb, which prevents reuse of \
            \(bytes >> 20) MiB; wait for the process to finish, or stop it
            """
        )
    }

    /// The number of bytes freed since the transaction `commitNumber`. LMDB retains these bytes for a reader that began
    /// at that commit. The free list has an entry for each commit that freed pages, with the number of pages followed
    /// by their page numbers.
    private func bytesFreed(since commitNumber: Int, _ transaction: OpaquePointer) throws(LMDBError) -> Int {
        let cursor = try LMDBCursor(transaction, LMDBEnvironment.freeListDatabase)
        defer { cursor.close() }
        var treeStatistics = MDB_stat()
        try LMDBError.check(mdb_stat(transaction, LMDBEnvironment.freeListDatabase, &treeStatistics))
        var pages = 0
        var found = try withUnsafeBytes(of: commitNumber, Array.init).withMDBValue { key throws(LMDBError) in
            try cursor.seek(atOrAfter: &key)
        }
        while let (_, value) = found, value.mv_size >= MemoryLayout<Int>.size {
            pages += value.bytes.loadUnaligned(as: Int.self)
            found = try cursor.next()
        }
        return pages * Int(treeStatistics.ms_psize)
    }

    private func metadataCount(_ transaction: OpaquePointer) throws(LMDBError) -> Int {
        let cursor = try LMDBCursor(transaction, database)
        defer { cursor.close() }
        var count = 0
        var found = try LMDBLayout.metadataKeyPrefix.withMDBValue { key throws(LMDBError) in
            try cursor.seek(atOrAfter: &key)
        }
        while let (key, _) = found, key.bytes.starts(with: LMDBLayout.metadataKeyPrefix) {
            count += 1
            found = try cursor.next()
        }
        return count
    }
}

/// The range of valid page and entry counts, which are checked because meta pages have no checksum. Counts in this
/// range can be added and multiplied by a page size without overflow.
private let plausibleCounts = 0..<(1 << 44)

extension MDB_envinfo {
    /// The number of pages in use or on the free list.
    func pageCount() throws(LMDBError) -> Int {
        guard plausibleCounts.contains(me_last_pgno) else { throw .inconsistentPages }
        return me_last_pgno + 1
    }
}

extension MDB_stat {
    fileprivate var isPlausible: Bool {
        [ms_branch_pages, ms_leaf_pages, ms_overflow_pages, ms_entries].allSatisfy { plausibleCounts.contains($0) }
    }

    fileprivate var pages: Int { ms_branch_pages + ms_leaf_pages + ms_overflow_pages }
}
#endif
