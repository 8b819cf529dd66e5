// The current redundancy and fault tolerance of a partition, or of a cluster's weakest partition.

package struct RedundancyDocument: Codable, Hashable, Sendable {
    /// The number of working replicas that are not known to be missing any record.
    package var copies: Int
    /// The number of additional node failures that reads and writes would survive, regardless of which nodes fail.
    package var nodeFailures: Int
    /// Like `nodeFailures`, for zones. Absent unless the nodes are in several zones.
    package var zoneFailures: Int?

    package init(copies: Int, nodeFailures: Int, zoneFailures: Int?) {
        self.copies = copies
        self.nodeFailures = nodeFailures
        self.zoneFailures = zoneFailures
    }

    private enum CodingKeys: String, CodingKey {
        case copies
        case nodeFailures = "node_failures"
        case zoneFailures = "zone_failures"
    }
}

/// The number of partitions in which reads fail, and the number in which writes fail.
package struct UnavailableDocument: Codable, Hashable, Sendable {
    package var reads: Int
    package var writes: Int

    package init(reads: Int, writes: Int) {
        self.reads = reads
        self.writes = writes
    }
}

/// The partitions that cannot get another replica, and the nodes that lack the disk space for such a replica.
package struct ShortageDocument: Codable, Hashable, Sendable {
    package var partitions: [Int]
    package var nodes: [String]

    package init(partitions: [Int], nodes: [String]) {
        self.partitions = partitions
        self.nodes = nodes
    }
}

/// `GET /policy/plan`: the effect of changing the policy now.
package struct PolicyPlanDocument: Codable, Hashable, Sendable {
    /// The redundancy after the change, with all nodes up.
    package var redundancy: RedundancyDocument
    /// The number of partitions whose replicas or quorums change.
    package var partitions: Int = 0
    /// The numbers of replicas that are created and deleted.
    package var added: Int = 0
    package var removed: Int = 0
    /// The estimated size of the added replicas.
    package var bytes: UInt64 = 0
    /// The disk space shortage that would block the change; absent if there is enough space.
    package var waitingForSpace: ShortageDocument?

    package init(redundancy: RedundancyDocument) { self.redundancy = redundancy }

    private enum CodingKeys: String, CodingKey {
        case redundancy, partitions, added, removed, bytes
        case waitingForSpace = "waiting_for_space"
    }
}
