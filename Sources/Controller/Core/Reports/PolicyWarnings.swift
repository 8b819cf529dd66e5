import Logging

/// Logs a warning when the replication policy in the controller's or a node's configuration is not applied, for an
/// operator who has edited the file and restarted. Each of the two warnings is logged once.
struct PolicyWarnings {
    private var wasLogged: (own: Bool, nodes: Bool) = (false, false)

    mutating func log(_ status: PolicyStatus, to logger: Logger) {
        let (controllerNote, nodesNote): (String?, String?) = (status.unappliedNote, status.unappliedOnNodesNote)
        for case let text? in [wasLogged.own ? nil : controllerNote, wasLogged.nodes ? nil : nodesNote] {
            logger.warning("replication policy not applied", metadata: ["reason": "\(text)"])
        }
        wasLogged = (controllerNote != nil, nodesNote != nil)
    }
}
