import Logging

/// Logs a warning when the replication policy in a configuration file is not in effect, for an operator who has edited
/// the file and restarted the process. There is one warning for the controller's file and one for the nodes' files.
/// Each is logged once, and again only if its cause goes away and returns.
struct PolicyWarnings {
    private var wasLogged: (controller: Bool, nodes: Bool) = (false, false)

    mutating func log(_ status: PolicyStatus, to logger: Logger) {
        let (controllerNote, nodesNote): (String?, String?) = (status.unappliedNote, status.unappliedOnNodesNote)
        for case let text? in [wasLogged.controller ? nil : controllerNote, wasLogged.nodes ? nil : nodesNote] {
            logger.warning("replication policy not applied", metadata: ["reason": "\(text)"])
        }
        wasLogged = (controllerNote != nil, nodesNote != nil)
    }
}
