/// A series of failures on the reporting node: valid requests that have failed for the same cause, in close succession.
/// Times are in milliseconds.
package struct FailedRequests: Hashable, Sendable, Codable {
    /// What the failed requests were waiting for. In the descriptions below, `node` is `FailedRequests.node`. This is
    /// not an enum, so that a cause from a later release still decodes.
    package struct Cause: RawRepresentable, Hashable, Sendable, Codable {
        package let rawValue: String
        package init(rawValue: String) { self.rawValue = rawValue }

        /// The disk or the backend of `node`.
        package static let storage = Cause(rawValue: "storage")
        /// The vote of `node`, which is delayed by that node's disk or by the connection to that node.
        package static let replica = Cause(rawValue: "replica")
        /// The response of `node`, to which the requests were forwarded.
        package static let link = Cause(rawValue: "link")
        /// The requests were waiting for a leader that has a quorum. The affected partitions have a replica on `node`.
        package static let leader = Cause(rawValue: "leader")
        /// The Redis database that `node` leads. A database runs one command at a time, so this cause indicates that
        /// commands are queuing behind each other, unless the leader also reports `slowCommit`.
        package static let application = Cause(rawValue: "application")
        /// The commits of a Redis database are waiting for `node`. Unlike the other causes, this one does not mean that
        /// requests have failed.
        package static let slowCommit = Cause(rawValue: "slow_commit")
    }

    /// The maximum gap within a series, measured from one failure to the start of the next failed request.
    package static let maximumGapMilliseconds: UInt64 = 5_000
    /// The maximum number of series in one heartbeat.
    package static let maximumSeriesCount: Int = 128

    package var isWrite: Bool
    package var cause: Cause
    /// The node that the requests were waiting for, as described by `cause`. It need not be the reporting node.
    package var node: NodeID
    /// The partitions with a recent failure. If empty, the series has ended on the reporting node, although the same
    /// failures may continue on another node.
    package var partitions: [PartitionID]
    /// The time since the first request of the series began.
    package var sinceFirst: UInt64
    /// The time since the last request of the series failed.
    package var sinceLast: UInt64

    package init(
        isWrite: Bool, cause: Cause, node: NodeID, partitions: [PartitionID], sinceFirst: UInt64, sinceLast: UInt64
    ) {
        self.isWrite = isWrite
        self.cause = cause
        self.node = node
        self.partitions = partitions
        self.sinceFirst = sinceFirst
        self.sinceLast = sinceLast
    }

    private enum CodingKeys: String, CodingKey {
        case cause, node, partitions
        case isWrite = "write"
        case sinceFirst = "since_first_ms"
        case sinceLast = "since_last_ms"
    }
}
