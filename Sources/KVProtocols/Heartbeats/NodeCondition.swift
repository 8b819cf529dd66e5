/// A partial failure of a running node. Clients should match on `code`, because the wording of `message` may change.
package struct NodeCondition: Hashable, Sendable, Codable {
    /// The kind of condition. Not an enum, so that a heartbeat with a code from a later release still decodes.
    package struct Code: RawRepresentable, Hashable, Sendable, Codable {
        package let rawValue: String
        package init(rawValue: String) { self.rawValue = rawValue }

        /// A disk sync is hanging, so the node acknowledges no writes.
        package static let diskStalled = Code(rawValue: "disk_stalled")
        /// The backend is hanging while it commits a batch. Writes remain durable in the journal.
        package static let flushStalled = Code(rawValue: "flush_stalled")
        /// The node's event loop does not respond, typically because a backend read hangs.
        package static let eventLoopBlocked = Code(rawValue: "event_loop_blocked")
        /// The node cannot reach any peer.
        package static let isolated = Code(rawValue: "isolated")
        /// At least one of the node's replicas is quarantined as corrupt.
        package static let replicaQuarantined = Code(rawValue: "replica_quarantined")
        /// The node will discard its entire backend as soon as its peers have all the data.
        package static let backendCorrupt = Code(rawValue: "backend_corrupt")
        /// The data directory was rolled back: a peer remembers a later journal position than the node has. Only
        /// heartbeats carry this code.
        package static let rolledBack = Code(rawValue: "rolled_back")

        package static let exportedAsMetrics = [
            diskStalled, flushStalled, eventLoopBlocked, isolated, replicaQuarantined, backendCorrupt,
        ]
    }

    package var code: Code
    package var message: String
    /// How long a stall has lasted; `nil` for other conditions.
    package var milliseconds: UInt64?

    package init(_ code: Code, _ message: String, milliseconds: UInt64? = nil) {
        self.code = code
        self.message = message
        self.milliseconds = milliseconds
    }

    private enum CodingKeys: String, CodingKey {
        case code, message
        case milliseconds = "duration_ms"
    }
}

/// The corruption that a node has detected. Counters restart with the process.
package struct CorruptionReport: Hashable, Sendable, Codable {
    /// The partitions whose replica on this node is currently quarantined as corrupt.
    package var quarantined: Set<PartitionID>
    /// The number of times that a replica was quarantined.
    package var quarantines: UInt64
    /// The number of verified reads in which two replicas disagreed.
    package var mismatches: UInt64

    package init(quarantined: Set<PartitionID> = [], quarantines: UInt64 = 0, mismatches: UInt64 = 0) {
        self.quarantined = quarantined
        self.quarantines = quarantines
        self.mismatches = mismatches
    }
}

extension Heartbeat {
    package var isRolledBack: Bool { conditions?.contains { $0.code == .rolledBack } ?? false }
}
