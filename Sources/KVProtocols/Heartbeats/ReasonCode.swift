/// The stable code of a `HealthFinding` or an event; see docs/reference/health.md. Not an enum, so that a code from a
/// later release still decodes.
package struct ReasonCode: RawRepresentable, Codable, Hashable, Sendable, ExpressibleByStringLiteral {
    package let rawValue: String
    package init(rawValue: String) { self.rawValue = rawValue }
    package init(stringLiteral value: String) { rawValue = value }

    // MARK: Cluster health

    package static let recoveryNeeded: ReasonCode = "recovery_needed"
    package static let controllerStorageFailed: ReasonCode = "controller_storage_failed"
    package static let controllerDiskFull: ReasonCode = "controller_disk_full"
    package static let controllerTokensStale: ReasonCode = "controller_tokens_stale"
    package static let noController: ReasonCode = "no_controller"
    /// The response lacks the heartbeats of some running nodes.
    package static let partialView: ReasonCode = "partial_view"
    package static let leftBehind: ReasonCode = "left_behind"
    package static let clusterSplit: ReasonCode = "cluster_split"
    package static let noQuorum: ReasonCode = "no_quorum"
    package static let requestsFailing: ReasonCode = "requests_failing"
    package static let massFailure: ReasonCode = "mass_failure"
    package static let noLeader: ReasonCode = "no_leader"
    package static let underReplicated: ReasonCode = "under_replicated"
    package static let waitingForSpace: ReasonCode = "waiting_for_space"
    package static let nodeDown: ReasonCode = "node_down"
    package static let nodeFailed: ReasonCode = "node_failed"
    package static let nodeDegraded: ReasonCode = "node_degraded"
    /// A node is configured, but has never sent a heartbeat.
    package static let nodeWaiting: ReasonCode = "node_waiting"
    package static let nodeRejected: ReasonCode = "node_rejected"
    package static let linkDown: ReasonCode = "link_down"
    package static let clockSkew: ReasonCode = "clock_skew"

    // MARK: Nodes only

    package static let heartbeatMissing: ReasonCode = "heartbeat_missing"
    package static let unknownCluster: ReasonCode = "unknown_cluster"
    package static let draining: ReasonCode = "draining"
    package static let drained: ReasonCode = "drained"
    /// A node of release 0.6.0 reports a problem without its code.
    package static let nodeReported: ReasonCode = "node_reported"
    package static let storageFailed: ReasonCode = "storage_failed"
    package static let storageDegraded: ReasonCode = "storage_degraded"
    package static let recordsCorrupt: ReasonCode = "records_corrupt"
    package static let replicasChecking: ReasonCode = "replicas_checking"
    package static let replicasRebuilding: ReasonCode = "replicas_rebuilding"
    package static let scrubUnreadable: ReasonCode = "scrub_unreadable"
    package static let tokensStale: ReasonCode = "tokens_stale"
    package static let controllerIgnored: ReasonCode = "controller_ignored"
    package static let recoveryUnfinished: ReasonCode = "recovery_unfinished"
    package static let noMap: ReasonCode = "no_map"
    package static let stopping: ReasonCode = "stopping"
    /// The node cannot start, because its disk is full.
    package static let diskFull: ReasonCode = "disk_full"

    // MARK: Conditions: the partial failures of a running node

    /// A disk sync is hanging, so the node acknowledges no writes.
    package static let diskStalled: ReasonCode = "disk_stalled"
    /// The backend is hanging while it commits a batch. Writes remain durable in the journal.
    package static let flushStalled: ReasonCode = "flush_stalled"
    /// The node's event loop does not respond, typically because a backend read hangs.
    package static let eventLoopBlocked: ReasonCode = "event_loop_blocked"
    /// The node cannot reach any peer.
    package static let isolated: ReasonCode = "isolated"
    /// At least one of the node's replicas is quarantined as corrupt.
    package static let replicaQuarantined: ReasonCode = "replica_quarantined"
    /// The node will discard its entire backend as soon as its peers have all the data.
    package static let backendCorrupt: ReasonCode = "backend_corrupt"
    /// The data directory was rolled back: a peer remembers a later journal position than the node has. Only
    /// heartbeats carry this code.
    package static let rolledBack: ReasonCode = "rolled_back"

    package static let exportedAsMetrics: [ReasonCode] = [
        diskStalled, flushStalled, eventLoopBlocked, isolated, replicaQuarantined, backendCorrupt,
    ]

    // MARK: Events only

    package static let firstStart: ReasonCode = "first_start"
    package static let cancelled: ReasonCode = "cancelled"
}

extension ReasonCode: CustomStringConvertible {
    package var description: String { rawValue }

    /// The name of the log field that carries a code.
    package static let logField: String = "kv.code"
}
