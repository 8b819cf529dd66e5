#if LMDB
import CLMDB
import KVProtocols
import Synchronization

import Glibc

/// An open environment: read transactions from a small pool, one write transaction at a time, a map that grows.
///
/// `@unchecked Sendable`: once `init` has returned, `handle` and `isBroken` change only while `writer` and the locks of
/// all `readers` are held, and are read while `writer` or the lock of one reader is; `coveredBytes`, `isFrozen` and
/// `nextReaderCheck` belong to `writer`; the rest is constant or atomic.
final class LMDBEnvironment: @unchecked Sendable {
    /// The map doubles up to this size and grows in steps of it from there.
    static let largestMapStep = 64 << 30

    /// Below this many free bytes a partial write is put down to a full disk.
    static let hardlyAnySpace: UInt64 = 1 << 20

    let path: String
    private let guardKey = LMDBGuard.key
    /// The unnamed database, which holds everything; see `LMDBLayout`.
    let database: MDB_dbi

    /// `nil` once closed.
    var handle: OpaquePointer?
    /// The map could not be replaced, so nothing can be read.
    var isBroken = false
    /// A block could not be read during a write: no more writes are possible, and the environment can't be closed.
    /// Reads go on. Used while `writer` is held.
    var isFrozen = false
    /// The known minimum length of the file. Used while `writer` is held.
    var coveredBytes = 0
    /// When the slots of dead readers are searched for again. Used while `writer` is held.
    var nextReaderCheck = ContinuousClock.now
    let isPoisoned = Atomic<Bool>(false)
    /// The numbers of commits that have begun and that have ended, for `begin`.
    let begunCommits = Atomic<UInt64>(0)
    let endedCommits = Atomic<UInt64>(0)
    let writer = Mutex<Void>(())
    let readers = LMDBReaders()
    let folder: LMDBFolder

    /// Opens or creates the environment in `path`.
    /// - Throws: `.inUse` when this process has it open already, `.damaged` when the file was cut off.
    init(path: String, mapSize: Int) throws(StorageError) {
        self.path = path
        folder = try LMDBFolder(claiming: path)
        do throws(LMDBError) {
            (handle, database) = try LMDBEnvironment.open(path, mapSize: mapSize)
        } catch {
            folder.release()
            throw error.storageError("cannot open the LMDB environment", path: path)
        }
    }

    deinit { shut() }

    private static func open(
        _ path: String, mapSize: Int
    ) throws(LMDBError) -> (handle: OpaquePointer, database: MDB_dbi) {
        try createIfMissing(path, mapSize: mapSize)
        try LMDBMetaCheck.run(path)
        try prepareTable(path)
        var created: OpaquePointer?
        try LMDBError.check(mdb_env_create(&created))
        guard let handle = created else { throw LMDBError(code: ENOMEM) }
        do throws(LMDBError) {
            try LMDBError.check(mdb_env_set_mapsize(handle, mapSize))
            // For the first format's metadata.
            try LMDBError.check(mdb_env_set_maxdbs(handle, 1))
            // Default sync mode: no MDB_NOSYNC, MDB_NOMETASYNC or MDB_WRITEMAP. MDB_NOTLS ties a read transaction to
            // its object instead of to a thread, so that a pool can hold it.
            try LMDBGuard.open(handle, path: path, flags: MDB_NOTLS)
            try LMDBFolder.sync(path)
            // A process killed during a commit may leave a root that is visible but not on the disk yet.
            try LMDBError.check(mdb_env_sync(handle, 1))
            try LMDBPageCheck.run(handle)
            try extendFile(of: handle)
            // Slots of dead readers keep old pages from being reused, so that the file grows.
            try LMDBError.check(mdb_reader_check(handle, nil))
            return (handle, try openDatabase(handle))
        } catch {
            mdb_env_close(handle)
            throw error
        }
    }

    // MARK: Reading

    /// Runs `body` in a read transaction that shows the newest committed state.
    @inline(__always)
    func read<Result: Sendable>(
        _ body: (OpaquePointer) throws(LMDBError) -> Result
    ) throws(StorageError) -> Result {
        // Threads start their search at different readers, so that each usually finds its own one free.
        let first = LMDBEnvironment.threadNumber % LMDBReaders.count
        let result = try readers.reader(first).pointee.transaction.withLockIfAvailable {
            transaction throws(StorageError) in try read(with: &transaction, body)
        }
        if let result { return result }
        return try readElsewhere(than: first, body)
    }

    /// The result of `body` for a key and its value; `nil` when there is none. `body` reads at most `bytes` of the
    /// value.
    @inline(__always)
    func value<Result: Sendable>(
        of wanted: MDB_val, needing bytes: Int = .max, _ body: (MDB_val, MDB_val) -> Result
    ) throws(StorageError) -> Result? {
        // The closure doesn't capture `self`: every thread would retain it, and they would contend for the reference
        // count.
        try read { [database, guardKey] transaction throws(LMDBError) in
            var key = wanted
            var value = MDB_val()
            let code = kv_guarded_get(guardKey, transaction, database, &key, &value, bytes)
            if code == MDB_NOTFOUND { return nil }
            try LMDBError.check(code)
            return body(wanted, value)
        }
    }

    @inline(never)
    private func readElsewhere<Result: Sendable>(
        than first: Int, _ body: (OpaquePointer) throws(LMDBError) -> Result
    ) throws(StorageError) -> Result {
        for offset in 1..<LMDBReaders.count {
            let reader = readers.reader((first + offset) % LMDBReaders.count)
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
            if let open = transaction.current(after: begunCommits.load(ordering: .acquiring)) {
                open
            } else {
                try begin(&transaction, in: environment)
            }
        do throws(LMDBError) {
            return try body(active)
        } catch {
            // After some errors LMDB takes no more calls with the transaction.
            transaction.end()
            throw error.storageError("cannot read the database", path: path)
        }
    }

    /// Begins to read the newest committed state.
    ///
    /// LMDB reads the number of the newest commit and then copies its root, which alternates between two places. A
    /// thread that is held up in between for more than a commit may copy the root of a commit still in progress, whole
    /// or in part: it would see a state that the next read does not, or that never existed. So the transaction counts
    /// only if no second commit began meanwhile. A single commit in progress throughout does no harm: it writes the
    /// other root.
    ///
    /// If no commit is in progress at all, the transaction shows the last one, and serves until the next one begins.
    @inline(never)
    private func begin(
        _ transaction: inout LMDBReader.Transaction, in environment: OpaquePointer
    ) throws(StorageError) -> OpaquePointer {
        do throws(LMDBError) {
            while true {
                let ended = endedCommits.load(ordering: .acquiring)
                let active = try transaction.renew(in: environment)
                atomicMemoryFence(ordering: .acquiring)
                let begun = begunCommits.load(ordering: .relaxed)
                if begun == ended { transaction.keep(after: begun) }
                if begun <= ended + 1 { return active }
            }
        } catch {
            transaction.release()
            throw error.storageError("cannot begin a read transaction", path: path)
        }
    }

    /// A number that differs between most threads. Thread descriptors are at least a page apart.
    private static var threadNumber: Int {
        Int(truncatingIfNeeded: (pthread_self() >> 12) &* 0x9E37_79B9 >> 16) & Int.max
    }

    @inline(__always)
    func usableHandle() throws(StorageError) -> OpaquePointer {
        guard let handle, !isPoisoned.load(ordering: .relaxed), !isBroken else { throw unusable }
        return handle
    }

    /// LMDB continues to use a deleted file, but its content is lost when the file is closed.
    /// - Throws: `.deleted` if `data.mdb` was deleted or replaced.
    static func requireFile(of environment: OpaquePointer) throws(LMDBError) {
        var file: mdb_filehandle_t = -1
        var status = stat()
        try LMDBError.check(mdb_env_get_fd(environment, &file))
        if fstat(file, &status) == 0, status.st_nlink == 0 { throw .deleted }
    }

    private var unusable: StorageError {
        if handle == nil { return StorageError(.closed, "the lmdb backend is closed", path: path) }
        return StorageError(.poisoned, "an earlier commit failed; restart the node to reopen the backend", path: path)
    }
}
#endif
