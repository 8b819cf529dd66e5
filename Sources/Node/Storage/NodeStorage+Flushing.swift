import KVProtocols

extension NodeStorage {
    /// Handles an event from one of the storage's threads. Must be called on the node's event loop. Events that arrive
    /// after the storage has stopped are ignored.
    public func handle(_ event: StorageEvent) {
        guard !isStopped else { return }
        switch event {
        case .durable(let position):
            guard failure == nil, position > durablePosition else { return }
            guard position < (sealedFrames.first ?? currentFrame).firstPosition else {
                return halt(because: "the journal reported position \(position) as durable before it was submitted")
            }
            durablePosition = position
            journal.updatePacing()
            startPendingJob()
            // A flush that is blocked by a full disk can be merged with later deletes only while all journal entries
            // are durable (see `mergeBlockedFlush`). During a stream of deletes, this may be the only such moment.
            if degradationReasons.flushErrorCode != nil { startFlushIfDue() }
        case .flushed(let position):
            guard position >= flushedPosition, position <= durablePosition else {
                return halt(
                    because: "a flush ended at position \(position), outside \(flushedPosition) to \(durablePosition)")
            }
            finishFlush(at: position)
            startFlushIfDue()
        case .failed(let error):
            if failure == nil { failure = error }
        case .journalFull(let error):
            degradationReasons.setJournalError(error)
        case .spaceReturned:
            degradationReasons.setJournalError(nil)
        case .flushFailed(let error):
            degradationReasons.setFlushError(error)
        case .corruptState(let partition, _):
            // Rewrite the corrupt stored state from memory, because the next start would fail on it. The state in
            // memory is valid: it was verified when it was read, or was created by this process.
            save(partition, state(of: partition))
            do {
                if let register = try register(of: partition) { save(partition, register) }
            } catch {
                // The transaction record was already corrupt at startup, so there is no valid copy in memory. The
                // leader sends a new transaction record.
            }
        case .prefetched:
            view.prefetcher.collectCompletedReads()
        case .corruptRecord, .unreadable, .inconsistent, .unverified, .lookupFailed, .scrubbed, .expired:
            break  // `NodeCore` handles these events.
        }
    }

    /// Advances the time, which comes from a monotonic clock, and starts a flush if one is due. Called about every
    /// 10 ms.
    public func tick(nowMilliseconds now: UInt64) {
        flushSchedule.tick(nowMilliseconds: now, appendedPosition: appendedPosition)
        space.tick(isDiskWritable: diskCondition == .writable)
        startFlushIfDue()
        pauseScrubIfBusy()
        degradationReasons.expireOversizedWrite(nowMilliseconds: nowMilliseconds)
        degradationReasons.detectHang(nowMilliseconds: nowMilliseconds, batchTimeout: batchTimeout) {
            flusher.batchDuration
        }
        view.prefetcher.tick(now: now)
    }

    /// Starts a flush if the flusher is idle, and either the oldest change has waited long enough or there are many
    /// changes.
    ///
    /// The flusher pauses for a multiple of its working time, between batches and after the flush (`FlushPacing`). A
    /// slow backend therefore gets more changes at a time. That saves work, because changes share the backend's disk
    /// pages, and a later change of a key replaces an earlier one. The pauses also keep the disk free for the journal
    /// and for clients most of the time.
    func startFlushIfDue() {
        guard failure == nil, !isStopped else { return }
        let hasMergedBlockedFlush = mergeBlockedFlush()
        let hasManyChanges =
            view.active.memoryBytes > settings.overlayLimitBytes / 4
            || view.active.journalBytes > settings.overlayLimitBytes
            || isOverUnflushedLimit
        guard !view.isFlushing else {
            if hasManyChanges {
                flusher.raiseUrgency(exceedsOverlayLimit(settings.overlayLimitBytes / 2) ? .highest : .high)
            } else if flushSchedule.isIdle {
                // No writes are arriving, so the flusher need not pause to keep the disk free for the journal.
                flusher.raiseUrgency(.high)
            }
            return
        }
        guard !view.active.isEmpty, view.deferredLookups.isEmpty else { return }
        // On a full disk, changes are not left to accumulate, because the space that deletes free is needed now.
        guard
            hasMergedBlockedFlush || hasManyChanges
                || flushSchedule.isFlushDue
                    && (!flushSchedule.shouldKeepAccumulating || isDiskLow || degradation != nil)
        else {
            return
        }
        flushSchedule.beginFlush()
        pendingFlushJob = makeFlushJob()
        commit()
        startPendingJob()
    }

    /// Cancels a flush that is blocked by a full disk, and merges its changes with later ones, because deletes among
    /// the later changes free space. This happens only when all changes are durable in the journal. The caller then
    /// begins the merged flush immediately, because the journal may need a segment that only a flush can release.
    /// - Returns: whether a flush was merged.
    private func mergeBlockedFlush() -> Bool {
        guard view.isFlushing, degradationReasons.flushErrorCode == .full, pendingFlushJob == nil,
            durablePosition == appendedPosition,
            !view.active.isEmpty, view.deferredLookups.isEmpty,
            // Merge early if many new entries (deletes, as the disk is full) have accumulated, so that they do not use
            // up the journal's space before a flush frees any.
            flushSchedule.mayMergeFlush || view.active.journalBytes >= reserveUnitBytes, flusher.withdrawJob()
        else { return false }
        view.cancelFlush()
        return true
    }

    /// Freezes the overlay's active generation (the changes since the last flush began), and returns a job that flushes
    /// it. The job covers the journal up to `appendedPosition`.
    func makeFlushJob() -> FlushJob {
        view.beginFlush()
        let generation = view.flushing
        var digests: [Int: PartitionDigest] = [:]
        var highestVersions: [Int: Version] = [:]
        for partition in generation.changedPartitions {
            highestVersions[partition] = view.highestVersions[partition]
            digests[partition] = view.digests[partition]
        }
        var job = FlushJob(
            generation: generation, digests: digests, highestVersions: highestVersions,
            checkpoint: StorageCheckpoint(
                position: appendedPosition, directoryID: directory.identity, digestSeed: settings.seed,
                partitionCount: view.states.count),
            limits: FlushJob.Limits(operations: settings.flushOperations, bytes: settings.flushBytes))
        manifest.update(generation.changedPartitions, from: view, position: appendedPosition)
        // Below this cluster level, an older release could flush without updating the manifest (the checksums of all
        // partitions), so none is stored.
        if level >= ClusterLevel.manifests { job.manifest = manifest }
        job.registerPartCounts = view.registerPartCounts
        for (partition, register) in generation.registers {
            let parts = BackendRegister.partCount(forLength: register.entries.reduce(64) { $0 + $1.bytes })
            if parts > 1 { view.registerPartCounts[partition] = max(parts, view.registerPartCounts[partition] ?? 1) }
        }
        job.largeMetadataBytes = reserveUnitBytes
        job.deletesFirst = degradationReasons.flushErrorCode == .full
        return job
    }

    /// Starts the pending job, but only once its entries are durable. If it started earlier, the backend could keep
    /// entries that the journal loses in a crash. Such entries were never acknowledged, and their positions would be
    /// reused.
    private func startPendingJob() {
        guard let job = pendingFlushJob, job.checkpoint.position <= durablePosition else { return }
        pendingFlushJob = nil
        flushInProgress.set(true)
        flusher.start(job)
    }

    private func finishFlush(at position: UInt64) {
        guard view.isFlushing else { return }
        flushSchedule.finishFlush(pausedMilliseconds: flusher.pausedMilliseconds)
        // Notify the expiry search of expiring values after the flush and not at the put, because the search reads the
        // backend, which did not have the values until now.
        for (partition, time) in view.flushing.earliestExpiryByPartition {
            expirySearch?.scheduleSearch(PartitionID(UInt16(partition)), at: time)
        }
        flusher.freeInBackground(view.endFlush())
        flushedPosition = position
        flushInProgress.set(false)
        degradationReasons.setFlushError(nil)
        space.checkForLowDisk(reasons: &degradationReasons)
        journal.release(upTo: position)
    }
}
