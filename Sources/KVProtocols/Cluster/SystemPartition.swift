/// A node's replica of the system partition, which stores the state of the embedded controller
/// (docs/maintainers/protocol.md).
package protocol SystemPartition: Sendable {
    /// The replica's current status. Reading it does not wait for the node's event loop.
    var status: SystemStatus { get }

    /// Runs a request. Blocks for up to a few seconds, so it must not be called on an event loop.
    func run(_ request: SystemRequest) -> SystemResponse

    /// Records the peer address of the heartbeat's sender. If the addresses of all nodes have changed, no map can list
    /// the new addresses until the nodes have reconnected, so they must learn the addresses from heartbeats.
    func recordPeerAddress(_ heartbeat: Heartbeat)

    /// Records a report from the node `witness` that a disaster recovery excluded this node from the cluster. This node
    /// then stops voting. The report is ignored unless `node` is this node's current ID. See `LeftBehind`.
    func recordDrop(of node: NodeID, by witness: NodeID)
}

/// The state of the system partition, as one node sees it.
package struct SystemStatus: Sendable {
    /// One leadership of the system partition.
    package struct Term: Hashable, Sendable {
        package let ballot: Ballot
        /// The epoch of the membership.
        package let epoch: UInt64

        package init(ballot: Ballot, epoch: UInt64) {
            self.ballot = ballot
            self.epoch = epoch
        }
    }

    /// The newest map that is durable on this node.
    package var map: ClusterMap?
    /// The node that is believed to run the controller. For routing only.
    package var leader: NodeID?
    /// The current term; `nil` unless this node is the leader.
    package var term: Term?
    package var connectedPeers: Set<NodeID> = []

    package init() {}

    /// The map's entry for `leader`.
    package var activeController: NodeInfo? { leader.flatMap { map?.node($0) } }
}

/// An operation on a record of the system partition. The `Int` of each case is the record's number, starting at 0, and
/// `[UInt8]` is the value to write. Requests are never forwarded to another node.
package enum SystemRequest: Sendable {
    /// A linearizable read.
    case read(Int)
    /// Reads this replica, whose record may be stale or uncommitted.
    case readLocally(Int)
    /// Compare-and-swap: writes the value to the numbered record only if the record has this version.
    case compareAndSwap(Int, [UInt8], Version)
    /// Writes the record if it is absent and this node leads under this ballot. The ballot stops an old controller from
    /// writing. Absence alone would not, because a recovery makes all records absent again.
    case create(Int, [UInt8], Ballot)

    /// The value of a record whose first write was never committed. It stands in for a tombstone, which this partition
    /// cannot store. The value is an empty JSON list, which every release reads as "no journal positions" or "no
    /// events".
    package static let emptyValue: [UInt8] = Array("[]".utf8)
    package static let maximumRecords = 16
    package static let maximumValueLength = 32 << 20
}

package enum SystemResponse: Equatable, Sendable {
    case value([UInt8], Version)
    case absent
    /// The write is durable on a majority.
    case written(Version)
    /// Nothing was written, because the condition failed or this node is not a leader with a majority.
    case rejected
    /// The write may take effect now, later or never.
    case unknown
}

extension PartitionID {
    /// The ID of the system partition. No slot maps to this partition, and no backend stores it.
    package static let system = PartitionID(UInt16.max)
}
