/// The identity that a certificate from the cluster's CA proves. A valid signature is not enough, because the CA has
/// also signed the certificates of removed nodes and unused invitations. The holder's `Standing` therefore determines
/// its permissions.
package struct Credential: Hashable, Sendable {
    /// The names in the certificate.
    package let names: [String]
    /// When the certificate became valid, in seconds since 1970; `nil` without TLS.
    package let validFrom: Int?

    package init(names: [String], validFrom: Int?) {
        self.names = names
        self.validFrom = validFrom
    }

    /// Determines how far the certificate's holder is trusted. HTTP ports, peer links, the controller and recovery all
    /// use this rule. O(nodes).
    /// - Parameters:
    ///   - nodes: the nodes in the cluster map of the receiver (the process that checks the certificate); empty if
    ///     the receiver has no map.
    ///   - otherwise: returns the `Standing` of one of `names`, if the receiver has other information. It is called
    ///     only if the certificate names none of `nodes`.
    package func standing(among nodes: [NodeInfo], otherwise: (String) -> Standing = { _ in .unknown }) -> Standing {
        let namedNodes: [NodeInfo] = nodes.filter { names.contains($0.name) }
        guard namedNodes.allSatisfy({ validFrom ?? .max >= $0.certifiedSince ?? .min }) else { return .superseded }
        return namedNodes.isEmpty ? names.map(otherwise).max() ?? .unknown : .member
    }
}

/// How far the cluster trusts a certificate's holder, ordered from least to most trusted.
package enum Standing: Comparable, Sendable {
    /// The certificate names a node in the cluster map, but is older than the certificate with which that node joined.
    case superseded
    /// A removed node, or a withdrawn or expired invitation. Only the controller keeps track of removals and
    /// invitations.
    case barred
    /// An unused invitation, or a node that is unknown to the receiver.
    case unknown
    /// A node that is not in the map, but that the operator has named, usually in the configuration file.
    case configured
    /// A node in the receiver's cluster map.
    case member

    package enum Action: Sendable {
        /// Send heartbeats and request to join. The receiver's map may be outdated, so a returning node must be able to
        /// rejoin with only this permission.
        case requestAdmission
        /// Be trusted when reporting the cluster's state and the controller's address.
        case reportState
        /// Read keys, open peer links and change tokens. When the holder forwards a request, it is also trusted to
        /// identify the client.
        case participate
    }

    package func permits(_ action: Action) -> Bool {
        switch action {
        case .requestAdmission: self > .superseded
        case .reportState: self >= .configured
        case .participate: self == .member
        }
    }
}

extension Heartbeat {
    /// The sender's credential. The HTTP endpoint has verified that the sender's certificate contains `name`.
    package var credential: Credential { Credential(names: [name], validFrom: certificateStart) }
}
