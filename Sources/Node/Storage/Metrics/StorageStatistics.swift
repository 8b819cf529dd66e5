public import KVProtocols

/// Statistics of a node's storage, for operators and for metrics.
public struct StorageStatistics: Hashable, Sendable {
    /// The backend's own statistics. They exclude the changes in the overlay (the in-memory write buffer), and are a
    /// second or two old.
    public var backend: BackendStatistics
    /// The number of keys with a change that has not been flushed to the backend.
    public var overlayEntries: Int
    /// The estimated memory use of the overlay.
    public var overlayBytes: Int
    /// The number of journal segment files in use.
    public var journalSegments: Int
    /// The total size of the journal's segments on disk.
    public var journalBytes: UInt64
    /// The number of journal syncs since the data directory was opened.
    public var journalSyncs: UInt64
    /// The number of flushes to the backend since the data directory was opened.
    public var flushes: UInt64
    /// The journal position of the last appended entry, which may not be durable yet.
    public var appended: UInt64
    /// The journal position up to which entries are durable.
    public var durable: UInt64
    /// The journal position up to which the backend has every entry.
    public var flushed: UInt64
    /// The statistics of the scrub (the background integrity check); all zero when scrubbing is turned off.
    public var scrub: ScrubMetrics
    /// The disk space that the node uses in addition to its backend: the journal with its spare files, and the ballast
    /// (space that is preallocated for a full disk).
    package var reservedBytes: UInt64 = 0
    /// The total number of bytes by which the journal's reserve file and the ballast are smaller than their full sizes.
    package var missingReserveBytes: UInt64 = 0
    /// The space that is available for new replicas; see `Heartbeat.bytesForMoves`.
    package var bytesForMoves: UInt64?
}
