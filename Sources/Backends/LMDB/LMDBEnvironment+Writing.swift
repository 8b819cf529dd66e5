#if LMDB
import CLMDB
import KVProtocols
import Synchronization

import Glibc

extension LMDBEnvironment {
    /// Runs `body` in a write transaction and commits it. If the map is full, grows the map and runs `body` again.
    /// - Throws: `.full` if the disk is full, `.poisoned` after a failed commit, and otherwise the error that `body`
    ///   got from LMDB.
    func write(_ body: (OpaquePointer) throws(LMDBError) -> Void) throws(StorageError) {
        try writeLock.withLock { _ throws(StorageError) in
            guard !areWritesDisabled else { throw writesDisabledError }
            while try !attemptWrite(body, in: usableHandle()) { try growMap() }
            let environment = try usableHandle()
            do throws(LMDBError) {
                try LMDBEnvironment.requireFileExists(of: environment)
            } catch {
                throw error.storageError("the batch is not durable", path: path)
            }
        }
    }

    /// Runs `body` in one write transaction, and tries to commit it.
    /// - Returns: whether the transaction was committed; `false` if the map is full.
    private func attemptWrite(
        _ body: (OpaquePointer) throws(LMDBError) -> Void, in environment: OpaquePointer
    ) throws(StorageError) -> Bool {
        var transaction: OpaquePointer?
        readers.endIdleTransactions()
        clearDeadReaders(of: environment)
        do throws(LMDBError) {
            try LMDBError.check(mdb_txn_begin(environment, nil, 0, &transaction))
            guard let transaction else { throw LMDBError(code: MDB_BAD_TXN) }
            try body(transaction)
        } catch {
            guard !error.isUnreadable else { throw disableWrites() }
            if let transaction { mdb_txn_abort(transaction) }
            if error.isMapFull { return false }
            if error.code == MDB_PANIC { isPoisoned.store(true, ordering: .relaxed) }
            throw error.storageError("cannot write the batch", path: path)
        }
        do throws(LMDBError) {
            try commit(transaction)
        } catch {
            guard !error.isUnreadable else { throw disableWrites() }
            if error.isMapFull { return false }
            // If a commit finds corruption, it does so while it updates the free list, before it writes the meta page.
            // The database is therefore unchanged.
            if error.isCorruption { throw error.storageError("cannot commit the batch", path: path) }
            // A transaction never overwrites pages in use, so running out of space before the meta page is written
            // leaves the database unchanged. If writing the meta page had failed, LMDB would reject the next
            // transaction, so check that one can still begin.
            if let spaceError = outOfSpaceError(error, environment), canBeginWrite(environment) {
                throw spaceError.storageError("cannot commit the batch", path: path)
            }
            throw poison("the commit failed", error.code == LMDBError.partialWrite.code ? LMDBError(code: EIO) : error)
        }
        do throws(LMDBError) {
            try extendFileIfNeeded(of: environment)
        } catch {
            throw poison("cannot extend the file", error)
        }
        return true
    }

    /// Clears the reader table slots of processes that have died, at most once a second. A process that is killed
    /// during a read leaves its slot behind, which would keep the pages of its snapshot from ever being reused. A
    /// failure is harmless, because the check is repeated.
    private func clearDeadReaders(of environment: OpaquePointer) {
        let now = ContinuousClock.now
        guard now >= nextReaderCheckAt else { return }
        nextReaderCheckAt = now + .seconds(1)
        mdb_reader_check(environment, nil)
    }

    /// Commits, and updates the commit counters that readers check; see `beginRead`.
    private func commit(_ transaction: OpaquePointer?) throws(LMDBError) {
        begunCommitCount.add(1, ordering: .sequentiallyConsistent)
        atomicMemoryFence(ordering: .sequentiallyConsistent)
        defer { endedCommitCount.add(1, ordering: .releasing) }
        errno = 0
        let code = kv_guarded_commit(LMDBGuard.forWrites, transaction)
        // LMDB also returns EIO for a partial write, for which no system call has failed.
        if code == EIO, errno == 0 { throw .partialWrite }
        try LMDBError.check(code)
    }

    /// The out-of-space error that caused `error`; `nil` if `error` had another cause.
    private func outOfSpaceError(_ error: LMDBError, _ environment: OpaquePointer) -> LMDBError? {
        if error.isDiskFull { return error }
        // A partial write means that space ran out, even if the file can grow again by now.
        if error.code == LMDBError.partialWrite.code { return fileGrowthError(environment) ?? LMDBError(code: ENOSPC) }
        return error.code == EIO ? fileGrowthError(environment) : nil
    }

    /// Tests whether the file can grow by `lowSpaceBytes`. Returns the out-of-space error if it can't, and otherwise
    /// `nil`.
    private func fileGrowthError(_ environment: OpaquePointer) -> LMDBError? {
        var file: mdb_filehandle_t = -1
        var disk = statvfs()
        guard mdb_env_get_fd(environment, &file) == MDB_SUCCESS, fstatvfs(file, &disk) == 0 else { return nil }
        let free: UInt64 = FreeBytes.of(blocks: disk.f_blocks, available: disk.f_bavail, blockSize: disk.f_frsize)
        if free < LMDBEnvironment.lowSpaceBytes { return LMDBError(code: ENOSPC) }
        // The file system's statistics reflect neither quotas nor file size limits, so try to allocate the space. LMDB
        // later overwrites anything that this test adds to the file.
        var status = stat()
        guard fstat(file, &status) == 0 else { return nil }
        let result = LMDBError(code: posix_fallocate(file, status.st_size, off_t(LMDBEnvironment.lowSpaceBytes)))
        return result.isDiskFull ? result : nil
    }

    private func canBeginWrite(_ environment: OpaquePointer) -> Bool {
        var transaction: OpaquePointer?
        guard mdb_txn_begin(environment, nil, 0, &transaction) == MDB_SUCCESS else { return false }
        mdb_txn_abort(transaction)
        return true
    }

    private func disableWrites() -> StorageError {
        areWritesDisabled = true
        return writesDisabledError
    }

    private var writesDisabledError: StorageError {
        StorageError(
            .damaged,
            "writes are rejected because a page of data.mdb is corrupt or unreadable; check the disk. The data must be "
                + "rebuilt from other replicas or restored from a backup",
            path: path)
    }

    private func poison(_ failure: String, _ error: LMDBError) -> StorageError {
        isPoisoned.store(true, ordering: .relaxed)
        return StorageError(
            .poisoned, "\(failure), so the batch may or may not be on disk; check the disk, then restart the node",
            cause: String(cString: mdb_strerror(error.code)), path: path)
    }

    /// Extends the file to include its highest page. LMDB does not write that page if one transaction both allocated
    /// and freed the page.
    private func extendFileIfNeeded(of environment: OpaquePointer) throws(LMDBError) {
        let requiredLength = try LMDBEnvironment.requiredFileLength(environment)
        // No process truncates the file while it is open, so a length that was verified once needs no second check.
        guard requiredLength > verifiedFileLength else { return }
        try LMDBEnvironment.extendFile(of: environment)
        verifiedFileLength = requiredLength
    }

    /// Extends the file to the number of pages that its meta page records.
    static func extendFile(of environment: OpaquePointer) throws(LMDBError) {
        var file: mdb_filehandle_t = -1
        try LMDBError.check(mdb_env_get_fd(environment, &file))
        var status = stat()
        guard fstat(file, &status) == 0 else { throw LMDBError(code: errno) }
        let requiredLength = off_t(try requiredFileLength(environment))
        guard status.st_size < requiredLength else { return }
        guard ftruncate(file, requiredLength) == 0, fsync(file) == 0 else { throw LMDBError(code: errno) }
    }

    private static func requiredFileLength(_ environment: OpaquePointer) throws(LMDBError) -> Int {
        var information = MDB_envinfo()
        var statistics = MDB_stat()
        try LMDBError.check(mdb_env_info(environment, &information))
        try LMDBError.check(mdb_env_stat(environment, &statistics))
        return try information.pageCount() * Int(statistics.ms_psize)
    }

    // MARK: Exclusive access

    /// Replaces the map with a larger one, while no transaction of this process is active.
    private func growMap() throws(StorageError) {
        let environment = try usableHandle()
        try withReadersLockedOut { () throws(StorageError) in
            do throws(LMDBError) {
                var information = MDB_envinfo()
                try LMDBError.check(mdb_env_info(environment, &information))
                let code = mdb_env_set_mapsize(environment, LMDBEnvironment.grownMapSize(information.me_mapsize))
                // A failed resize leaves no map at all. The old size may still fit into the address space.
                if code != MDB_SUCCESS {
                    isUnmapped = mdb_env_set_mapsize(environment, information.me_mapsize) != MDB_SUCCESS
                }
                try LMDBError.check(code)
            } catch {
                throw error.storageError("cannot grow the memory map", path: path)
            }
        }
    }

    /// Waits for the readers and the writer, and closes the environment. Idempotent.
    func closeEnvironment() {
        writeLock.withLock { _ in
            withReadersLockedOut {
                guard let handle else { return }
                self.handle = nil
                // LMDB can't end the write transaction that an unreadable page interrupted, so the files stay open
                // until the process exits.
                guard !areWritesDisabled else { return directory.abandon(path) }
                mdb_env_close(handle)
                directory.unregister()
            }
        }
    }

    /// Runs `body` while holding every reader's lock, after releasing all read transactions.
    /// - Parameter index: the next reader to lock. Only the recursive call passes it.
    private func withReadersLockedOut<Failure: Error>(
        from index: Int = 0, _ body: () throws(Failure) -> Void
    ) throws(Failure) {
        guard index < LMDBReaderPool.count else { return try body() }
        try readers.reader(index).pointee.transaction.withLock { transaction throws(Failure) in
            transaction.releaseSlot()
            try withReadersLockedOut(from: index + 1, body)
        }
    }
}
#endif
