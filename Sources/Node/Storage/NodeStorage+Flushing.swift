internal import KVProtocols

extension NodeStorage {
    /// Handles an event of one of the threads; called on the core's thread. Late events of a stopped storage are
    /// ignored.
    public func handle(_ event: StorageEvent) {
        guard !isStopped else { return }
        switch event {
        case .durable(let position):
            guard failure == nil, position > durable else { return }
            durable = position
            journal.pace()
            startPendingJob()
            // Between two of many deletes this may be the only moment at which they can join a flush that lacks disk
            // space.
            if flushDegradation != nil { startFlushIfDue() }
        case .flushed(let position):
            finishFlush(at: position)
            startFlushIfDue()
        case .failed(let error):
            if failure == nil { failure = error }
        case .journalFull(let error):
            journalDegradation = error
        case .spaceReturned:
            journalDegradation = nil
        case .flushFailed(let error):
            flushDegradation = error
        case .damagedState(let partition, _):
            // The next start would fail because of it. The state in memory is valid: it was verified when it was read,
            // or created here.
            save(partition, state(of: partition))
            do {
                if let register = try register(of: partition) { save(partition, register) }
            } catch {
                // It was damaged when the folder was opened: the leader sends another one.
            }
        case .prefetched:
            view.prefetcher.collect()
        case .damaged, .unreadable, .inconsistent, .unverified, .unreachable, .scrubbed, .expired:
            break  // what follows from it is the core's business
        }
    }

    /// Sets the time, by a monotonic clock; called about every 10 ms. Starts a flush when one is due.
    public func tick(nowMilliseconds now: UInt64) {
        if nowMilliseconds == 0 { dirtySinceMilliseconds = now }
        nowMilliseconds = max(now, nowMilliseconds)
        if appended != appendedAtTick {
            appendedAtTick = appended
            stagedMilliseconds = nowMilliseconds
        }
        startFlushIfDue()
        pauseScrubIfBusy()
        lookForHang()
        view.prefetcher.tick(now: now)
    }

    /// Detects an engine that hangs. Engines wait for locks of other programs, and some do so without a limit or an
    /// error, such as LMDB.
    private func lookForHang() {
        guard nowMilliseconds >= lookedForHangMilliseconds + 500 else { return }
        lookedForHangMilliseconds = nowMilliseconds
        guard let time = flusher.batchTakes, time > longestBatch else { return hangDegradation = nil }
        guard hangDegradation == nil else { return }
        hangDegradation = StorageError(
            .inUse,
            "the backend has not finished a write for \(time.components.seconds) s: another program, such as a shell or a "
                + "backup, has locked its files, or the disk is hung; stop that program, or check the disk",
            path: folder.path)
    }

    /// The time since the last change after which the storage counts as idle.
    private static let quietMilliseconds: UInt64 = 100

    /// Starts a flush if the flusher is free and either the oldest change has waited long enough or there are many. The
    /// flusher rests for a multiple of its work, between batches and afterwards (`FlushPacing`). So a slow engine gets
    /// more changes at a time, which share pages and replace earlier changes of the same key, and leaves most of the
    /// time to the journal and to clients.
    func startFlushIfDue() {
        guard failure == nil, !isStopped else { return }
        let isStuck = takeBackStuckFlush()
        let isMuch =
            view.active.bytes > settings.overlayLimitBytes / 4 || view.active.journalBytes > settings.overlayLimitBytes
        guard !view.isFlushing else {
            if isMuch {
                flusher.hurry(isOver(settings.overlayLimitBytes / 2) ? .highest : .high)
            } else if nowMilliseconds >= stagedMilliseconds + NodeStorage.quietMilliseconds {
                // Nobody is waiting for the journal, so the disk need not be kept free.
                flusher.hurry(.high)
            }
            return
        }
        guard !view.active.isEmpty else { return }
        let waited = nowMilliseconds - min(dirtySinceMilliseconds, nowMilliseconds)
        guard
            isStuck || isMuch || waited >= settings.flushDelayMilliseconds && nowMilliseconds >= restUntilMilliseconds
        else { return }
        flushSinceMilliseconds = nowMilliseconds
        pendingJob = makeJob()
        commit()
        startPendingJob()
    }

    /// Merges a flush that found the disk full with later changes, as deletes among them free space. Only when
    /// everything is in the journal; the merged flush then begins at once, because the journal may need a segment that
    /// only a flush can release.
    /// - Returns: whether there was such a flush.
    private func takeBackStuckFlush() -> Bool {
        guard view.isFlushing, flushDegradation?.code == .full, pendingJob == nil, durable == appended,
            !view.active.isEmpty, nowMilliseconds >= flushSinceMilliseconds + NodeStorage.stuckMilliseconds,
            flusher.takeBack()
        else { return false }
        view.takeBackFlush()
        return true
    }

    /// The time for which a flush may lack disk space before others are merged with it.
    private static let stuckMilliseconds: UInt64 = 1000

    /// Closes the active generation and turns it into a job that ends at `appended`.
    func makeJob() -> FlushJob {
        view.beginFlush()
        let generation = view.flushing
        var digests: [Int: PartitionDigest] = [:]
        var newest: [Int: Version] = [:]
        for partition in generation.touched {
            newest[partition] = view.newest[partition]
            digests[partition] = view.digests[partition]
        }
        var job = FlushJob(
            generation: generation, digests: digests, newest: newest,
            checkpoint: StorageCheckpoint(
                position: appended, folder: folder.identity, seed: settings.seed, partitions: view.states.count),
            limits: FlushJob.Limits(operations: settings.flushOperations, bytes: settings.flushBytes))
        manifest.update(generation.touched, from: view, position: appended)
        // An older version would flush without updating the manifest.
        if level >= ClusterLevel.verification { job.manifest = manifest }
        job.registerParts = view.registerParts
        for (partition, register) in generation.registers {
            let parts = EngineRegister.parts(of: register.entries.reduce(64) { $0 + $1.bytes })
            if parts > 1 { view.registerParts[partition] = max(parts, view.registerParts[partition] ?? 1) }
        }
        job.deletesFirst = flushDegradation?.code == .full
        return job
    }

    /// Starts the pending job once its entries are durable. Otherwise the backend could keep entries that the journal
    /// loses in a crash: they were never acknowledged, and their positions would be reused.
    private func startPendingJob() {
        guard let job = pendingJob, job.checkpoint.position <= durable else { return }
        pendingJob = nil
        flushSign.set(true)
        flusher.start(job)
    }

    private func finishFlush(at position: UInt64) {
        guard view.isFlushing else { return }
        let took = nowMilliseconds - flushSinceMilliseconds
        restUntilMilliseconds = nowMilliseconds + FlushPacing.rest(afterFlushOf: took, rested: flusher.rested)
        // Partitions are marked only now and not at the put, because the search reads the backend, which did not have
        // the values before.
        for partition in view.flushing.expiring { expiry?.mark(PartitionID(UInt16(partition))) }
        flusher.discard(view.endFlush())
        flushed = position
        flushSign.set(false)
        flushDegradation = nil
        journal.release(upTo: position)
    }
}
