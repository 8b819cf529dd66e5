public import KVProtocols

/// A report from one of the storage's threads, such as the journal's, the flusher or the scrub (the background check of
/// all records). The node's core passes the event to `NodeStorage.handle` on the core's own thread, and decides how the
/// event affects responses and health.
public enum StorageEvent: Sendable {
    /// Every journal entry up to this position is on the disk.
    case durable(UInt64)
    /// The backend has every journal entry up to this position.
    case flushed(UInt64)
    /// No further entries become durable until the data directory is reopened.
    case failed(StorageError)
    /// The disk is full. The entries that are queued for the journal are not durable yet, and writing them is retried
    /// automatically. Reported once each time the disk fills up.
    case journalFull(StorageError)
    /// The journal accepts entries again.
    case spaceReturned
    /// The backend rejected a batch (`.full`, `.readOnly`); it is retried automatically. Reported for every attempt.
    case flushFailed(StorageError)
    /// The scrub read this record from the backend twice, and the record was unreadable or failed verification. The
    /// write buffer may have a newer record by now.
    case corruptRecord(PartitionID, Key, StorageError)
    /// The scrub could not read the rest of this partition from the backend, not even the keys. Reported once per pass.
    case unreadable(PartitionID, StorageError)
    /// The backend's records of the partition did not match their stored digest when the scrub read them: some are
    /// missing from the disk or have reappeared, or a flush was in progress.
    case inconsistent(PartitionID)
    /// The scrub has read the partition but could not compare its records with its digest, because the partition
    /// changed concurrently or has records that fail their checksum. The core has to do the comparison.
    case unverified(PartitionID)
    /// The partition's stored `PartitionState` or transaction record fails verification. It is rewritten automatically.
    case corruptState(PartitionID, StorageError)
    /// The backend holds expired values of these keys. The write buffer may have newer values.
    case expired(PartitionID, [Key])
    /// The scrub has completed a pass over the whole backend.
    case scrubbed(ScrubPass)
    /// A scan with this request returned the key, but a lookup did not find it. The backend's index is corrupt, or the
    /// key was just purged.
    case lookupFailed(Key, ScanRequest)
    /// The reader threads have completed some background reads of the backend.
    case prefetched
}
