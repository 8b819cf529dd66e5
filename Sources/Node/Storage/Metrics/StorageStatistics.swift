public import KVProtocols

/// Statistics of a node's storage, for operators and for metrics.
public struct StorageStatistics: Hashable, Sendable {
    /// The backend's own statistics. They exclude the overlay's changes, and are a second or two old.
    public var backend: BackendStatistics
    /// The number of keys with a change that the backend lacks.
    public var overlayEntries: Int
    /// Estimated memory of the overlay.
    public var overlayBytes: Int
    /// Segment files in use.
    public var journalSegments: Int
    /// The segments' size on the disk.
    public var journalBytes: UInt64
    /// Syncs of the journal since the data directory was opened.
    public var journalSyncs: UInt64
    /// Flushes to the backend since the data directory was opened.
    public var flushes: UInt64
    /// Position of the last staged entry.
    public var appended: UInt64
    /// Position up to which entries are durable.
    public var durable: UInt64
    /// Position up to which the backend has everything.
    public var flushed: UInt64
    /// The scrub's statistics; all zero when scrubbing is turned off.
    public var scrub: ScrubMetrics
    /// The disk space that the node uses in addition to its backend: the journal with its spare files, and the ballast.
    package var reservedBytes: UInt64 = 0
    /// The bytes that are missing from the journal's reserve and the ballast.
    package var missingReserveBytes: UInt64 = 0
    /// The space that is available for new replicas; see `Heartbeat.bytesForMoves`.
    package var bytesForMoves: UInt64?
}
