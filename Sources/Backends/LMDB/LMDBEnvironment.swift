#if LMDB
import CLMDB
import KVProtocols
import Synchronization

import Glibc

/// An open LMDB environment, with a small pool of read transactions, one write transaction at a time, and a memory map
/// that grows as needed.
///
/// `@unchecked Sendable`: once `init` has returned, `handle` and `isUnmapped` change only while `writeLock` and the
/// locks of all `readers` are held, and are read while `writeLock` or the lock of one reader is held. `writeLock`
/// guards `verifiedFileLength`, `areWritesDisabled` and `nextReaderCheckAt`. The rest is constant or atomic.
final class LMDBEnvironment: @unchecked Sendable {
    /// The maximum number of bytes by which the map grows at a time. Below this size, the map doubles.
    static let maximumMapGrowthBytes = 64 << 30

    /// The amount of free space, in bytes, below which a failed write is attributed to a full disk.
    static let lowSpaceBytes: UInt64 = 1 << 20

    let path: String
    private let readGuard = LMDBGuard.forReads
    /// LMDB's unnamed database, which holds all records and metadata; see `LMDBLayout`.
    let database: MDB_dbi

    /// The `MDB_env` pointer; `nil` once the environment is closed.
    var handle: OpaquePointer?
    /// Whether a failed resize has left the environment without a memory map, so that nothing can be read.
    var isUnmapped = false
    /// Whether an unreadable page has interrupted a write. If so, no more writes are possible and the environment can't
    /// be closed, but reads continue to work. Guarded by `writeLock`.
    var areWritesDisabled = false
    /// A lower bound on the length of `data.mdb`, in bytes, from the last check. Guarded by `writeLock`.
    var verifiedFileLength = 0
    /// The time of the next check for the slots of dead readers. Guarded by `writeLock`.
    var nextReaderCheckAt = ContinuousClock.now
    /// Whether a failed commit has made the environment unusable until it is reopened.
    let isPoisoned = Atomic<Bool>(false)
    /// The number of commits that have begun, and the number that have ended. See `beginRead`.
    let begunCommitCount = Atomic<UInt64>(0)
    let endedCommitCount = Atomic<UInt64>(0)
    let writeLock = Mutex<Void>(())
    let readers = LMDBReaderPool()
    let directory: LMDBDirectory

    /// Opens or creates the environment in `path`.
    /// - Throws: `.inUse` if this process already has it open, `.damaged` if the file is truncated.
    init(path: String, mapSize: Int) throws(StorageError) {
        self.path = path
        directory = try LMDBDirectory(registering: path)
        do throws(LMDBError) {
            (handle, database) = try LMDBEnvironment.open(path, mapSize: mapSize)
        } catch {
            directory.unregister()
            throw error.storageError("cannot open the LMDB environment", path: path)
        }
    }

    deinit { closeEnvironment() }

    private static func open(
        _ path: String, mapSize: Int
    ) throws(LMDBError) -> (handle: OpaquePointer, database: MDB_dbi) {
        try createIfMissing(path, mapSize: mapSize)
        try LMDBMetaCheck.run(path)
        try preallocateReaderTable(path)
        var created: OpaquePointer?
        try LMDBError.check(mdb_env_create(&created))
        guard let handle = created else { throw LMDBError(code: ENOMEM) }
        do throws(LMDBError) {
            try LMDBError.check(mdb_env_set_mapsize(handle, mapSize))
            // Default sync mode: no MDB_NOSYNC, MDB_NOMETASYNC or MDB_WRITEMAP. MDB_NOTLS ties a read transaction to
            // its object instead of to a thread, so that a pool can hold it.
            try LMDBGuard.open(handle, path: path, flags: MDB_NOTLS)
            try LMDBDirectory.sync(path)
            // A process that is killed during a commit may leave a meta page that is visible but not yet durable.
            try LMDBError.check(mdb_env_sync(handle, 1))
            try LMDBPageCheck.run(handle)
            try extendFile(of: handle)
            // Clear the slots of dead readers. They would keep old pages from being reused, and make the file grow.
            try LMDBError.check(mdb_reader_check(handle, nil))
            return (handle, try openDatabase(handle))
        } catch {
            mdb_env_close(handle)
            throw error
        }
    }

    // MARK: Reading

    /// Runs `body` in a read transaction that sees the latest committed state.
    @inline(__always)
    func read<Result: Sendable>(
        _ body: (OpaquePointer) throws(LMDBError) -> Result
    ) throws(StorageError) -> Result {
        // Threads start their search at different readers, so that each thread usually finds its first choice free.
        let first = LMDBEnvironment.threadHash % LMDBReaderPool.count
        let result = try readers.reader(first).pointee.transaction.withLockIfAvailable {
            transaction throws(StorageError) in try read(with: &transaction, body)
        }
        if let result { return result }
        return try readOnAnotherReader(than: first, body)
    }

    /// Looks up a key, and returns the result of `body` for the key and its value; `nil` if the key is absent. `body`
    /// may read at most `byteCount` bytes of the value.
    @inline(__always)
    func value<Result: Sendable>(
        of lmdbKey: MDB_val, needing byteCount: Int = .max, _ body: (MDB_val, MDB_val) -> Result
    ) throws(StorageError) -> Result? {
        // The closure doesn't capture `self`: every thread would retain it, and they would contend for the reference
        // count.
        try read { [database, readGuard] transaction throws(LMDBError) in
            var key = lmdbKey
            var value = MDB_val()
            let code = kv_guarded_get(readGuard, transaction, database, &key, &value, byteCount)
            if code == MDB_NOTFOUND { return nil }
            try LMDBError.check(code)
            return body(lmdbKey, value)
        }
    }

    @inline(never)
    private func readOnAnotherReader<Result: Sendable>(
        than first: Int, _ body: (OpaquePointer) throws(LMDBError) -> Result
    ) throws(StorageError) -> Result {
        for offset in 1..<LMDBReaderPool.count {
            let reader = readers.reader((first + offset) % LMDBReaderPool.count)
            let result = try reader.pointee.transaction.withLockIfAvailable { transaction throws(StorageError) in
                try read(with: &transaction, body)
            }
            if let result { return result }
        }
        return try readers.reader(first).pointee.transaction.withLock { transaction throws(StorageError) in
            try read(with: &transaction, body)
        }
    }

    @inline(__always)
    private func read<Result: Sendable>(
        with transaction: inout LMDBReader.Transaction, _ body: (OpaquePointer) throws(LMDBError) -> Result
    ) throws(StorageError) -> Result {
        let environment = try usableHandle()
        let active =
            if let open = transaction.reusableHandle(afterCommits: begunCommitCount.load(ordering: .acquiring)) {
                open
            } else {
                try beginRead(&transaction, in: environment)
            }
        do throws(LMDBError) {
            return try body(active)
        } catch {
            // After some errors, LMDB rejects all further calls on the transaction.
            transaction.releaseSnapshot()
            throw error.storageError("cannot read the database", path: path)
        }
    }

    /// Begins a read transaction on the latest committed state.
    ///
    /// LMDB reads the number of the latest commit and then copies that commit's meta page. Commits alternate between
    /// two meta pages, so the next commit writes the other page, but the one after it overwrites this page. A thread
    /// that stalls between the two steps may therefore copy all or part of the meta page of a commit that is still in
    /// progress. The thread would then see a state that the next read does not see, or that never existed. For that
    /// reason, the transaction is valid only if at most one commit overlapped these steps.
    ///
    /// If no commit overlapped them, the transaction sees the last commit, and is reused until the next commit begins.
    @inline(never)
    private func beginRead(
        _ transaction: inout LMDBReader.Transaction, in environment: OpaquePointer
    ) throws(StorageError) -> OpaquePointer {
        do throws(LMDBError) {
            while true {
                let ended = endedCommitCount.load(ordering: .acquiring)
                let active = try transaction.renew(in: environment)
                atomicMemoryFence(ordering: .acquiring)
                let begun = begunCommitCount.load(ordering: .relaxed)
                if begun == ended { transaction.markReusable(afterCommits: begun) }
                if begun <= ended + 1 { return active }
            }
        } catch {
            transaction.releaseSlot()
            throw error.storageError("cannot begin a read transaction", path: path)
        }
    }

    /// A hash of the current thread's ID, which differs between most threads. It ignores the low 12 bits, because
    /// thread descriptors are at least a page apart.
    private static var threadHash: Int {
        Int(truncatingIfNeeded: (pthread_self() >> 12) &* 0x9E37_79B9 >> 16) & Int.max
    }

    @inline(__always)
    func usableHandle() throws(StorageError) -> OpaquePointer {
        guard let handle, !isPoisoned.load(ordering: .relaxed), !isUnmapped else { throw unusableError }
        return handle
    }

    /// Checks that the data file still exists. LMDB continues to use a deleted file, but the content is lost when the
    /// file is closed.
    /// - Throws: `.fileDeleted` if `data.mdb` was deleted or replaced.
    static func requireFileExists(of environment: OpaquePointer) throws(LMDBError) {
        var file: mdb_filehandle_t = -1
        var status = stat()
        try LMDBError.check(mdb_env_get_fd(environment, &file))
        if fstat(file, &status) == 0, status.st_nlink == 0 { throw .fileDeleted }
    }

    private var unusableError: StorageError {
        if handle == nil { return StorageError(.closed, "the lmdb backend is closed", path: path) }
        return StorageError(.poisoned, "an earlier write failed; restart the node to reopen the backend", path: path)
    }
}
#endif
