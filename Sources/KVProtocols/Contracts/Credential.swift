/// What a certificate of the cluster's CA proves about its holder. The CA also signed the certificates of removed nodes
/// and of unused invitations, so the holder's `Standing` decides what it may do.
package struct Credential: Hashable, Sendable {
    package let names: [String]
    /// When the certificate became valid, in seconds since 1970; `nil` without TLS.
    package let start: Int?

    package init(names: [String], start: Int?) { (self.names, self.start) = (names, start) }

    /// The one rule for HTTP ports, peer links, the controller and a recovery. O(members).
    /// - Parameters:
    ///   - members: the nodes in the receiver's cluster map; empty if it has none.
    ///   - otherwise: what else the receiver knows about a name that is not among them.
    package func standing(among members: [NodeInfo], otherwise: (String) -> Standing = { _ in .unknown }) -> Standing {
        let own: [NodeInfo] = members.filter { names.contains($0.name) }
        guard own.allSatisfy({ start ?? .max >= $0.certifiedSince ?? .min }) else { return .superseded }
        return own.isEmpty ? names.map(otherwise).max() ?? .unknown : .member
    }
}

/// The relation of a certificate's holder to the cluster, from the least trusted to the most.
package enum Standing: Comparable, Sendable {
    /// The certificate is older than the one with which the current node of its name joined.
    case superseded
    /// A removed node, or a withdrawn or expired invitation. Only the controller remembers these.
    case barred
    /// An unused invitation, or a node that is unknown to the receiver.
    case unknown
    /// Not in the map, but the operator has named it, usually in the configuration file.
    case configured
    case member

    package enum Action: Sendable {
        /// Send heartbeats and ask to join. The receiver's map can be old, so a member must not need more to return.
        case apply
        /// Be believed about the state of the cluster, and about the controller's address.
        case testify
        /// Read keys, have peer links, change tokens, and name the client of a forwarded request.
        case participate
    }

    package func permits(_ action: Action) -> Bool {
        switch action {
        case .apply: self > .superseded
        case .testify: self >= .configured
        case .participate: self == .member
        }
    }
}

extension Heartbeat {
    /// The HTTP endpoint has checked that the sender's certificate has this name.
    package var credential: Credential { Credential(names: [name], start: certificateStart) }
}
