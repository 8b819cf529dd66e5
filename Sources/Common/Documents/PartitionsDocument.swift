/// `GET /partitions`.
package struct PartitionsDocument: Codable, Hashable, Sendable {
    package struct State: OpenEnum {
        package let rawValue: String
        package init(rawValue: String) { self.rawValue = rawValue }

        package static let leaderless: State = "leaderless"
        package static let underReplicated: State = "under_replicated"
        package static let moving: State = "moving"
        package static let ok: State = "ok"

        package static let worstFirst: [State] = [.leaderless, .underReplicated, .moving, .ok]
    }

    package struct Partition: Codable, Hashable, Sendable {
        package var partition: Int
        package var epoch: UInt64
        package var members: [String]
        /// The previous members while a move is in progress; otherwise `nil` (null).
        @OrNull package var previous: [String]?
        /// `nil` (null) while the partition has no leader.
        @OrNull package var leader: String?
        /// Whether the leader has learned the chosen (committed) record of every key, under the newest membership.
        package var synced: Bool
        /// Members known to lag behind.
        package var lagging: [String]
        /// Nodes whose replica is corrupt; they are also in `lagging`. Absent when there are none.
        package var quarantined: [String]?
        package var state: State
        /// The leader's progress; absent unless the leader is comparing or copying keys.
        package var progress: Progress?
        /// The number of members that must store a write. This and `readQuorum` are absent if both are majorities.
        package var writeQuorum: Int?
        /// The number of members that must respond to a read. A write needs this many responses too, in addition to
        /// meeting `writeQuorum`.
        package var readQuorum: Int?
        /// Whether the partition can serve reads; `writes` is the same for writes.
        package var reads: Bool?
        package var writes: Bool?
        package var redundancy: RedundancyDocument?

        package init(
            partition: Int, epoch: UInt64, members: [String], previous: [String]?, leader: String?, synced: Bool,
            lagging: [String], state: State, progress: Progress?
        ) {
            self.partition = partition
            self.epoch = epoch
            self.members = members
            self.previous = previous
            self.leader = leader
            self.synced = synced
            self.lagging = lagging
            self.state = state
            self.progress = progress
        }

        private enum CodingKeys: String, CodingKey {
            case partition, epoch, members, previous, leader, synced, lagging, quarantined, state, progress
            case reads, writes, redundancy
            case writeQuorum = "write_quorum"
            case readQuorum = "read_quorum"
        }
    }

    /// The leader's progress in comparing and copying a partition's keys. `keysLeft` and all byte counts are estimates.
    package struct Progress: Codable, Hashable, Sendable {
        package var keys: UInt64
        package var keysLeft: UInt64
        package var bytes: UInt64
        package var bytesLeft: UInt64
        /// The estimated time remaining. Absent until a rate has been measured.
        package var msLeft: Int?

        package init(keys: UInt64, keysLeft: UInt64, bytes: UInt64, bytesLeft: UInt64, msLeft: Int?) {
            self.keys = keys
            self.keysLeft = keysLeft
            self.bytes = bytes
            self.bytesLeft = bytesLeft
            self.msLeft = msLeft
        }

        private enum CodingKeys: String, CodingKey {
            case keys, bytes
            case keysLeft = "keys_left"
            case bytesLeft = "bytes_left"
            case msLeft = "ms_left"
        }
    }

    /// A group of related moves.
    package struct Work: Codable, Hashable, Sendable {
        /// `repair`, `drain` or `rebalance`.
        package var kind: String
        /// The node whose replicas are being moved or rebuilt elsewhere; absent for `rebalance`.
        package var node: String?
        package var partitions: Int
        /// The number of partitions that have not moved yet.
        package var partitionsLeft: Int
        /// The keys that leaders have reported as compared and copied so far, and their estimated size in bytes.
        package var keys: UInt64
        package var bytes: UInt64
        package var runningMs: Int
        /// The time remaining, estimated from the progress so far; absent at the beginning.
        package var msLeft: Int?

        package init(
            kind: String, node: String?, partitions: Int, partitionsLeft: Int, keys: UInt64, bytes: UInt64,
            runningMs: Int, msLeft: Int?
        ) {
            self.kind = kind
            self.node = node
            self.partitions = partitions
            self.partitionsLeft = partitionsLeft
            self.keys = keys
            self.bytes = bytes
            self.runningMs = runningMs
            self.msLeft = msLeft
        }

        private enum CodingKeys: String, CodingKey {
            case kind, node, partitions, keys, bytes
            case partitionsLeft = "partitions_left"
            case runningMs = "running_ms"
            case msLeft = "ms_left"
        }
    }

    package var summary: PartitionCountsDocument
    /// The groups of moves in progress, oldest first.
    package var work: [Work]
    /// Partitions with problems come first, then the rest by number.
    package var partitions: [Partition]

    package init(summary: PartitionCountsDocument, work: [Work], partitions: [Partition]) {
        self.summary = summary
        self.work = work
        self.partitions = partitions
    }
}
