public import KVProtocols

extension NodeStorage {
    /// The size at which a journal frame (a batch of entries) is closed, so that only a large record needs a large
    /// segment.
    private var frameLimitBytes: Int { 4 * reserveUnitBytes }

    // MARK: Staging

    /// Stores the record, regardless of the key's existing record. Like every change in this file, it is *staged*:
    /// visible to reads immediately, and durable only after `commit` and the journal's next sync. O(record size).
    ///
    /// `replacing` must be the key's current version as `version(_:_:)` returns it, so that the digest stays correct.
    /// If that method throws `.damaged`, pass the current version if it is known from elsewhere. Otherwise pass
    /// `.zero`; the digest then shows that a record was lost.
    public func put(_ partition: PartitionID, _ key: Key, _ record: Record, replacing old: Version?) {
        view.put(partition, key, record, replacing: old)
        stage { $0.append(put: partition, key, record) }
        unappliedWrites.markStored(record.version, in: partition)
    }

    /// Like `put`, but for a key whose previous version is unknown, because `version(_:_:)` has thrown a temporary
    /// error. Until `resolveDeferredLookup` has looked up the replaced version, the digest is wrong and nothing is
    /// flushed.
    package func putDeferringLookup(_ partition: PartitionID, _ key: Key, _ record: Record) {
        put(partition, key, record, replacing: nil)
        view.deferLookup(partition, key)
    }

    /// Whether the replaced version of every `putDeferringLookup` in the partition has been looked up.
    package func hasNoDeferredLookups(_ partition: PartitionID) -> Bool {
        view.deferredLookups[Int(partition.rawValue)] == nil
    }

    /// Looks up the version that one `putDeferringLookup` replaced, and corrects the digest.
    /// - Returns: `nil` if no such lookup is pending in the partition.
    /// - Throws: if the backend is still unavailable.
    package func resolveDeferredLookup(_ partition: PartitionID) throws(StorageError) -> (key: Key, replaced: Version?)?
    {
        try view.resolveDeferredLookup(partition)
    }

    /// Removes the key's record without leaving a tombstone. `replacing` must be the key's current version as
    /// `version(_:_:)` returns it. O(key length).
    public func purge(_ partition: PartitionID, _ key: Key, replacing old: Version) {
        view.purge(partition, key, replacing: old)
        stage { $0.append(purge: partition, key) }
    }

    /// Stores the partition's state, replacing the previous one.
    public func save(_ partition: PartitionID, _ state: PartitionState) {
        view.save(partition, state)
        stage { $0.append(state: state, of: partition) }
    }

    /// Stores the partition's transaction record, replacing the previous one. O(its length).
    public func save(_ partition: PartitionID, _ register: Register) {
        view.save(partition, register)
        let stagedBytesBefore: Int = stagedBytes
        stage { $0.append(register: register, of: partition) }
        unappliedWrites.track(
            register, length: stagedBytes - stagedBytesBefore, in: partition,
            highestVersion: highestVersion(of: partition))
    }

    /// Removes every record, the digest, the transaction record and the state of the partition. Data saved afterwards
    /// is kept. O(the partition's keys in the overlay).
    public func wipe(_ partition: PartitionID) {
        view.wipe(partition)
        stage { $0.append(wipe: partition) }
        unappliedWrites.forget(partition)
    }

    /// Atomically removes every record, the digest and the transaction record of the partition, and stores `state`. The
    /// state is kept because it holds this member's promise to reject lower ballots, which must outlive the records.
    public func wipe(_ partition: PartitionID, keeping state: PartitionState) {
        // Put the wipe entry and the state entry into one frame, which survives a crash completely or not at all. They
        // always fit into a new frame.
        if !currentFrame.isEmpty { sealFrame() }
        wipe(partition)
        save(partition, state)
    }

    /// Stores or removes a value of the node's own metadata, of at most 1 MiB. `name` has 1 to 64 bytes of `a-z0-9_`
    /// and doesn't start with `storage_`.
    public func saveNodeMetadata(_ name: String, _ bytes: [UInt8]?) {
        precondition(
            (1...64).contains(name.utf8.count) && !name.hasPrefix(StorageCheckpoint.reservedPrefix),
            "not a name for the node's metadata: \(name)")
        view.saveNodeMetadata(name, bytes)
        stage { $0.append(nodeMetadata: name, bytes) }
    }

    /// Passes the staged entries to the journal's thread, where all waiting entries share one write and one sync. Cheap
    /// if nothing is staged.
    public func commit() {
        // After a failed safety check the journal still works, but the staged entries cannot be trusted.
        guard failure == nil else { return }
        if !currentFrame.isEmpty { sealedFrames.append(currentFrame) }
        if !sealedFrames.isEmpty {
            let reusable: JournalFrame? = journal.submit(sealedFrames)
            sealedFrames.removeAll(keepingCapacity: true)
            reusable?.reset(firstPosition: appendedPosition + 1)
            currentFrame = reusable ?? JournalFrame(firstPosition: appendedPosition + 1)
        }
        if view.active.memoryBytes > settings.overlayLimitBytes / 4 { startFlushIfDue() }
    }

    private func stage(_ append: (JournalFrame) -> Int) {
        if view.active.journalBytes == 0 { flushSchedule.recordFirstChange(after: appendedPosition) }
        appendedPosition += 1
        // After a failure nothing becomes durable, so keeping the bytes would only use memory.
        guard failure == nil, !isStopped else { return }
        let length: Int = append(currentFrame)
        view.active.journalBytes += length
        stagedBytes += length
        if currentFrame.byteCount >= frameLimitBytes { sealFrame() }
    }

    private func sealFrame() {
        sealedFrames.append(currentFrame)
        currentFrame = JournalFrame(firstPosition: appendedPosition + 1)
    }
}
