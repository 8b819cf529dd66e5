import Logging

/// Warns an operator who has edited a configuration file and restarted that its replication policy is not in effect.
/// There is one warning for the controller's file and one for the nodes' files, and each is logged once.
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
