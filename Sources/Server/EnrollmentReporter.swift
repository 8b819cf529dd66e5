import KVConfiguration
import KVController
import KVProtocols
import KVSecurity
import Logging

/// Adds a joined node's ticket to its heartbeats. Also uses the heartbeats to exchange tokens and audit records with
/// the controller.
struct EnrollmentReporter: HeartbeatContributor {
    private let ticket: JoinTicket?
    private let access: AccessControl?
    private let audit: AuditTrail
    private let peers: KnownPeers
    private let clusterID: SavedIdentifier<UInt64>
    private let nodeName: SavedIdentifier<String>
    private let clusterName: SavedIdentifier<String>
    /// The node names in the configuration, and its controller settings as JSON.
    private let configured: (nodes: Set<String>, settings: String)
    private let logger: Logger

    init(
        _ cluster: ClusterConfiguration, dataDirectory: String, access: AccessControl?, audit: AuditTrail,
        logger: Logger
    ) throws(StorageError) {
        self.access = access
        self.audit = audit
        self.logger = logger
        ticket = try Enrollment.read(in: dataDirectory)?.ticket
        peers = KnownPeers(dataDirectory: dataDirectory)
        clusterID = SavedIdentifier(clusterIDIn: dataDirectory)
        nodeName = SavedIdentifier(nodeNameIn: dataDirectory)
        clusterName = SavedIdentifier(clusterNameIn: dataDirectory)
        configured = (Set(cluster.nodes.map(\.name)), try ControllerSettings(cluster).sharedSettingsJSON())
    }

    func fill(_ heartbeat: inout Heartbeat) {
        do {
            if heartbeat.mapEpoch > 0 {
                try clusterID.saveIfChanged(heartbeat.cluster)
                try nodeName.saveIfChanged(heartbeat.name)
            }
        } catch {
            logger.warning("failed to save the cluster ID or the node's name", metadata: ["error": "\(error)"])
        }
        (heartbeat.ticket, heartbeat.tokens, heartbeat.audit) = (ticket, access?.tokenReport, audit.nextBatch)
        // A joined node copied its cluster settings instead of having them configured. Omit them, so that the
        // controller does not compare them with its own settings.
        if ticket != nil {
            (heartbeat.policy, heartbeat.clusterName, heartbeat.settingsChecksum) = (nil, nil, nil)
        } else if heartbeat.traffic != nil, heartbeat.controlAddress != nil {
            heartbeat.settings = configured.settings
        }
    }

    func observe(_ reply: HeartbeatReply?, to heartbeat: Heartbeat) {
        guard let reply else {
            access?.recordFailedReport()
            return
        }
        access?.receive(reply.tokens)
        // When a node that is not known to belong to the cluster revokes a token, the token is only suspended. End
        // these suspensions only when the active controller accepts this node (`isRelay` is unset) outside a recovery
        // (there is no `fence`). During a recovery, the controller may not have the other nodes' revocations yet.
        if reply.verdict == .welcome, reply.isRelay != true, reply.fence == nil { access?.endSuspensions() }
        if reply.audited == true, let batch = heartbeat.audit { audit.removeDelivered(batch) }
        do {
            guard let map = reply.map else { return }
            try peers.saveIfChanged(map, configuredNames: configured.nodes)
            if reply.verdict == .welcome { try clusterName.saveIfChanged(map.name) }
        } catch {
            logger.warning("failed to save the peers' addresses or the cluster's name", metadata: ["error": "\(error)"])
        }
    }
}
