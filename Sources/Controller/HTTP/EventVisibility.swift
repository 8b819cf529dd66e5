internal import KVDocuments
internal import KVSecurity

extension Grant {
    /// Whether the sender may see the event. Audit events and token changes reveal token names, key prefixes and client
    /// addresses, so a token without admin permission sees only its own actions.
    func maySee(_ event: ClusterEvent) -> Bool {
        if rights == .admin || isProcess { return true }
        return event.audit.map { $0.token == name } ?? (event.kind != .tokensChanged)
    }
}
