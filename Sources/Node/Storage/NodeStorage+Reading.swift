public import KVProtocols

/// Reads return the latest writes, whether or not they are durable yet.
extension NodeStorage {
    /// Returns the partition's persistent state, including changes that are not durable yet. O(1).
    public func state(of partition: PartitionID) -> PartitionState {
        view.states[Int(partition.rawValue)]
    }

    /// The digest (checksum) of the records that were written to the partition. If the backend has since lost or
    /// changed records, this digest differs from one computed from the records that reads return. O(1).
    public func digest(of partition: PartitionID) -> PartitionDigest { view.digests[Int(partition.rawValue)] }

    /// Recomputes the digest from the records that the partition actually has. Afterwards, the digest no longer reveals
    /// that records were lost. The new digest becomes durable with the next flush. O(keys of the partition).
    /// - Throws: the backend's errors; the digest is then unchanged.
    public func recomputeDigest(of partition: PartitionID) throws(StorageError) {
        try view.recomputeDigest(of: partition)
        view.active.markChanged(Int(partition.rawValue))
    }

    /// Like `recomputeDigest`, but first gives up the key files that fail verification. They stay on the disk.
    /// - Returns: their keys, which are now absent.
    package func acceptLoss(in partition: PartitionID) throws(StorageError) -> [Key] {
        var keys: [Key] = []
        if let files = backend.keyFiles {
            keys = try view.scanDigest(of: partition, values: true).corruptKeys
            files.disown(keys)
            files.setLacksRecords(false, in: partition)
        }
        try recomputeDigest(of: partition)
        return keys
    }

    /// The newest record of the key, tombstones included.
    /// - Throws: the backend's errors, including `.damaged`.
    public func read(_ partition: PartitionID, _ key: Key) throws(StorageError) -> Record? {
        try view.read(partition, key)
    }

    /// The version of the record that `read` returns.
    public func version(_ partition: PartitionID, _ key: Key) throws(StorageError) -> Version? {
        try view.version(partition, key)
    }

    /// Returns one page of the records that `read` would return, in order of key bytes, tombstones included. A page may
    /// hold fewer entries than requested although more follow. Every page except the last holds at least one entry.
    public func scan(_ request: ScanRequest) throws(StorageError) -> ScanPage {
        try view.scan(request)
    }

    /// Like `scan`, but reads at most one page of the backend, so the result is empty if unflushed purges remove all
    /// keys of that page. `resumeAfter` is the key up to which the result is complete; `nil` at the end of the
    /// partition.
    public func scanStep(_ request: ScanRequest) throws(StorageError) -> (entries: [ScanPage.Entry], resumeAfter: Key?)
    {
        try view.scanStep(request)
    }

    package var prefetcher: Prefetcher { view.prefetcher }

    /// Returns whether the key's version, or its whole record if `value` is `true`, can be read without waiting for a
    /// slow backend. If not, a reader thread starts to fetch the version or record. The caller must then collect the
    /// pending reads with `Prefetcher.takeMisses`.
    package func prefetch(_ partition: PartitionID, _ key: Key, value: Bool, lane: ReadLane) -> Bool {
        view.prefetch(partition, key, value: value, lane: lane)
    }

    /// Like `scanStep`, but returns `nil` instead of waiting for a slow backend. A reader thread then fetches the page,
    /// with at least `readAhead` entries. The caller must collect the pending reads with `Prefetcher.takeMisses`.
    package func scanStepIfReady(
        _ request: ScanRequest, readAhead: Int = 0
    ) throws(StorageError) -> (entries: [ScanPage.Entry], resumeAfter: Key?)? {
        try view.scanStepIfReady(request, readAhead: readAhead)
    }

    /// Like `scanStepIfReady`, or like `scanStep` if `readAhead` is `nil`, but may omit the tombstones that were passed
    /// to `rememberTombstones`.
    package func listingStep(_ request: ScanRequest, readAhead: Int?) throws(StorageError) -> ListingStep? {
        try view.listingStep(request, readAhead: readAhead)
    }

    /// Lets later listings skip the keys of the steps that found only tombstones.
    /// - Parameter changed: all keys of the partition that were written since those steps.
    package func rememberTombstones(_ steps: [ListingStep], except changed: [Key], in partition: PartitionID) {
        for step in steps { view.tombstoneRuns.record((step.entries, step.resumeAfter), of: step.request) }
        for key in changed { view.tombstoneRuns.exclude(key, in: Int(partition.rawValue)) }
    }

    /// Returns the node's metadata value with this name, including changes that are not durable yet.
    public func nodeMetadata(_ name: String) throws(StorageError) -> [UInt8]? {
        try view.nodeMetadata(name)
    }
}
