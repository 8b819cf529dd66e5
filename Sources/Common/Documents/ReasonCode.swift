/// The stable code of a health reason or an event; see docs/reference/health.md. The `code` of a `ConditionDocument` is
/// also a valid reason code.
package struct ReasonCode: OpenEnum {
    package let rawValue: String
    package init(rawValue: String) { self.rawValue = rawValue }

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
    /// The node reports a problem that has no code of its own.
    package static let nodeReported: ReasonCode = "node_reported"

    // MARK: Events only

    package static let firstStart: ReasonCode = "first_start"
    package static let cancelled: ReasonCode = "cancelled"
}
