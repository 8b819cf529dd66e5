/// The progress of a node's scrub, and its findings since the data directory was opened. The scrub reads and verifies
/// all records of the backend in the background.
public struct ScrubMetrics: Hashable, Sendable {
    /// The number of records read and verified, tombstones included.
    public var records: UInt64 = 0
    /// The total size of the keys and values of those records.
    public var bytes: UInt64 = 0
    /// The number of records that failed verification, and failed again when they were reread individually. A record
    /// that is not repaired is counted again in the next pass.
    public var corrupt: UInt64 = 0
    /// The number of partitions that the scrub could not finish, because even a scan of the keys alone failed. They are
    /// counted again in every pass.
    public var unreadable: UInt64 = 0
    /// The number of completed passes over the whole backend.
    public var passes: UInt64 = 0
    /// The number of partitions that the current pass has completed.
    public var partitionsDone = 0
    /// The total number of partitions in a pass.
    public var partitions = 0

    public init() {}
}

/// One completed pass of the scrub over the whole backend. The counts are those of `ScrubMetrics`, for this pass alone.
public struct ScrubPass: Hashable, Sendable {
    public var records: UInt64
    public var bytes: UInt64
    public var corrupt: UInt64
    public var unreadable: UInt64
    public var milliseconds: UInt64
}
