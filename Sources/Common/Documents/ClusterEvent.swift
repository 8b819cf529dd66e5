package import KVProtocols

/// An entry in the cluster's event log, for operators.
package struct ClusterEvent: Hashable, Sendable, Codable {
    package struct Kind: OpenEnum {
        package let rawValue: String
        package init(rawValue: String) { self.rawValue = rawValue }

        package static let controllerStarted: Kind = "controller_started"
        package static let clusterCreated: Kind = "cluster_created"
        package static let nodeJoined: Kind = "node_joined"
        /// A node's process restarted before the node was considered failed.
        package static let nodeUp: Kind = "node_up"
        package static let failureDetected: Kind = "failure_detected"
        /// A failed node has sent a heartbeat again.
        package static let nodeReturned: Kind = "node_returned"
        /// A node's data directory was wiped, swapped or rolled back. The node is now a new member with its old name.
        package static let nodeReplaced: Kind = "node_replaced"
        package static let rereplicationStarted: Kind = "rereplication_started"
        package static let rereplicationFinished: Kind = "rereplication_finished"
        package static let rebalanceStarted: Kind = "rebalance_started"
        package static let rebalanceFinished: Kind = "rebalance_finished"
        /// The progress of a long re-replication, drain or rebalancing.
        package static let moveProgress: Kind = "move_progress"
        package static let nodeDraining: Kind = "node_draining"
        package static let nodeUndrained: Kind = "node_undrained"
        package static let nodeDrained: Kind = "node_drained"
        package static let nodeRemoved: Kind = "node_removed"
        // The following kinds require cluster level 6. Binaries that support only level 5 cannot read them, and never
        // receive them.
        package static let policyChanged: Kind = "policy_changed"
        /// The cluster level was raised, so binaries of the previous release are now rejected.
        package static let upgraded: Kind = "upgraded"
        package static let alarmRaised: Kind = "alarm_raised"
        package static let alarmCleared: Kind = "alarm_cleared"
        /// A node is converting its data to another backend, or compacting it.
        package static let backendChangeStarted: Kind = "backend_change_started"
        package static let backendChangeFinished: Kind = "backend_change_finished"
        package static let backendChangeFailed: Kind = "backend_change_failed"
        /// A client performed an administrative or destructive action.
        package static let audit: Kind = "audit"
    }

    package struct Severity: OpenEnum {
        package let rawValue: String
        package init(rawValue: String) { self.rawValue = rawValue }

        package static let info: Severity = "info"
        package static let warning: Severity = "warning"
        package static let error: Severity = "error"
    }

    /// The event's ID. IDs increase, with gaps after a controller restart.
    package var id: UInt64
    /// The event's time on the controller's wall clock, as ISO 8601 in UTC with milliseconds.
    package var time: String
    package var kind: Kind
    package var severity: Severity
    /// A human-readable sentence.
    package var message: String
    /// The name of the affected node, if any.
    package var node: String?
    /// A `ReasonCode` that refines `kind`, such as the cause of an alarm; absent when there is none.
    package var code: String?
    /// The affected partition, if any.
    package var partition: Int?
    /// The number of affected partitions.
    package var partitions: Int?
    /// The duration of the finished activity in milliseconds, or the elapsed time in a progress event.
    package var durationMs: Int?
    /// The number of keys that the leaders compared and copied to move replicas, as the leaders reported it. The number
    /// is estimated for moves that started and finished between two heartbeats.
    package var keys: UInt64?
    /// The estimated size of the compared and copied keys on the leaders' disks.
    package var bytes: UInt64?
    /// The audited action. Present in events of the kind `audit`.
    package var audit: Audit?
    /// When an outage began, in milliseconds since 1970.
    package var startedAt: Int?
    /// The fraction of all keys that an outage affects, from 0 to 1.
    package var share: Double?
    /// The number of an outage's `partitions` in which reads fail too; absent if that is unknown.
    package var unreadable: Int?

    package init(
        id: UInt64, time: String, kind: Kind, severity: Severity, message: String, node: String? = nil,
        partition: Int? = nil, metrics: Metrics = Metrics()
    ) {
        self.id = id
        self.time = time
        self.kind = kind
        self.severity = severity
        self.message = message
        self.node = node
        self.partition = partition
        partitions = metrics.partitions
        durationMs = metrics.durationMs
        keys = metrics.keys
        bytes = metrics.bytes
        (startedAt, share, unreadable) = (metrics.startedAt, metrics.share, metrics.unreadable)
    }

    /// The details of an audited action. `AuditRecord` describes the fields.
    package struct Audit: Hashable, Sendable, Codable {
        package var id: String
        /// The action's time in ISO 8601, from the clock of the process that performed the action.
        package var time: String
        package var action: String
        package var target: String?
        package var token: String?
        package var client: String
        package var via: String?
        package var outcome: String
        package var restore: AuditRecord.Restore?

        package init(id: String, time: String, action: String, client: String, outcome: String) {
            self.id = id
            self.time = time
            self.action = action
            self.client = client
            self.outcome = outcome
        }
    }

    /// The statistics of an event. Those that do not apply are `nil`.
    package struct Metrics: Hashable, Sendable {
        package var partitions: Int?
        package var durationMs: Int?
        package var keys: UInt64?
        package var bytes: UInt64?
        package var startedAt: Int?
        package var share: Double?
        package var unreadable: Int?

        package init(
            partitions: Int? = nil, durationMs: Int? = nil, keys: UInt64? = nil, bytes: UInt64? = nil
        ) {
            self.partitions = partitions
            self.durationMs = durationMs
            self.keys = keys
            self.bytes = bytes
        }
    }

    private enum CodingKeys: String, CodingKey {
        case id, time, kind, severity, message, node, code, partition, partitions, keys, bytes, audit, share, unreadable
        case startedAt = "started_at"
        case durationMs = "duration_ms"
    }
}

/// `GET /events`, oldest first.
package struct EventsDocument: Codable, Hashable, Sendable {
    package var events: [ClusterEvent]

    package init(events: [ClusterEvent]) { self.events = events }
}
