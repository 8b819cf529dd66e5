import Logging

/// Logs each kind of unapplied policy once, to warn an operator who has edited a file and restarted.
struct PolicyWarnings {
    private var wasLogged: (own: Bool, nodes: Bool) = (false, false)

    mutating func log(_ status: PolicyStatus, to logger: Logger) {
        let (own, nodes): (String?, String?) = (status.unapplied, status.unappliedOnNodes)
        for case let text? in [wasLogged.own ? nil : own, wasLogged.nodes ? nil : nodes] {
            logger.warning("replication policy not applied", metadata: ["reason": "\(text)"])
        }
        wasLogged = (own != nil, nodes != nil)
    }
}
