/// The node metadata with the last agreed time, for a start at which no peer has one.
struct SavedTime: Codable {
    static let metadataName = "cluster_time"

    /// In milliseconds since 1970. A clock that shows an earlier time is wrong.
    var time: UInt64
    /// `ClusterTime.offset`, which holds until the machine restarts.
    var offset: Int64
    /// See `ClusterClock.bootID`.
    var bootID: String?
}
