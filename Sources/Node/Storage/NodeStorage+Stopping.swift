public import KVProtocols

extension NodeStorage {
    /// Stops cleanly: makes staged entries durable, flushes everything to the backend, empties the journal, stops the
    /// threads, closes the backend and releases the data directory. Blocks until that is done. Afterwards, only
    /// `failure` and the journal positions may be read. Further calls do nothing.
    /// - Throws: the first error. Everything is still released. The journal then keeps the entries that the backend
    ///   lacks, and entries after `durablePosition`, which were never acknowledged, may be lost.
    public func stop() throws(StorageError) {
        guard !isStopped else { return }
        scrub?.finish()
        expirySearch?.finish()
        view.prefetcher.stop()
        var firstError = failure
        if firstError == nil { firstError = captureError { () throws(StorageError) in try flushEverything() } }
        isStopped = true
        let error = captureError { () throws(StorageError) in
            _ = try flusher.finish(abandoning: firstError != nil)
        }
        firstError = firstError ?? error
        let cleanStopPosition = firstError == nil ? flushedPosition : nil
        let journalError = captureError { () throws(StorageError) in
            try journal.finish(flushedPosition: cleanStopPosition)
        }
        firstError = firstError ?? journalError
        let backendError = captureError { () throws(StorageError) in try backend.close() }
        firstError = firstError ?? backendError
        directory.release()
        if let firstError { throw firstError }
    }

    /// Stops the threads without flushing, and leaves the files as a crash would: durable entries stay durable. Used by
    /// tests, and when a storage is deinitialized without `stop`.
    func abandon() {
        guard !isStopped else { return }
        isStopped = true
        scrub?.finish()
        expirySearch?.finish()
        view.prefetcher.stop()
        // Failures from here on have the same effect as a crash.
        _ = captureError { () throws(StorageError) in _ = try flusher.finish(abandoning: true) }
        _ = captureError { () throws(StorageError) in try journal.finish(flushedPosition: nil) }
        directory.release()
    }

    private func flushEverything() throws(StorageError) {
        commit()
        try journal.drain()
        durablePosition = appendedPosition
        // At most two flushes are needed: the one in progress, and one for the remaining changes.
        if view.isFlushing {
            if let job = pendingFlushJob.take() { flusher.start(job) }
            flushedPosition = try flusher.finish(abandoning: false)
            _ = view.endFlush()
        }
        guard !view.active.isEmpty else { return }
        while let partition = view.deferredLookups.keys.first {
            _ = try view.resolveDeferredLookup(PartitionID(UInt16(partition)))
        }
        let job = makeFlushJob()
        try job.run(
            backend, freeBallast: { [directory] _, holdsValues in directory.ballast.freeSome(keepingHalf: holdsValues) }
        )
        flushedPosition = job.checkpoint.position
        _ = view.endFlush()
    }

    private func captureError(_ body: () throws(StorageError) -> Void) -> StorageError? {
        do {
            try body()
            return nil
        } catch {
            return error
        }
    }
}
