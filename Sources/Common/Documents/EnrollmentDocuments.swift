/// `GET /join` and `POST /join`: the settings that a new node needs before it opens its storage.
package struct JoinDocument: Codable, Hashable, Sendable {
    /// The settings of a node that is being replaced. They omit the backend's options, which can be secret.
    package struct ReplacedNode: Codable, Hashable, Sendable {
        package var backend: String?
        package var weight: Int?
        package var zone: String
        /// The arguments of its `kv node`, which include the listeners that are not the defaults.
        package var arguments: [String]

        package init(backend: String?, weight: Int?, zone: String, arguments: [String]) {
            self.backend = backend
            self.weight = weight
            self.zone = zone
            self.arguments = arguments
        }
    }

    package var name: String
    /// The cluster ID, in decimal.
    package var clusterID: String
    package var partitions: Int
    /// The incomplete configuration file from which the new node builds its own, as JSON text.
    package var template: String
    /// The control addresses of the nodes if the controller is embedded; otherwise empty.
    package var controllers: [String] = []
    /// The addresses that the other nodes advertise: their client, peer and control addresses.
    package var addresses: [String] = []
    /// The invitation's ID, in decimal. Present in the response to `POST`.
    package var invitation: String?
    /// When the invitation expires, in ISO 8601. Present with `invitation`.
    package var expires: String?
    /// The node whose name the new node takes over, if any.
    package var replaces: ReplacedNode?

    package init(name: String, clusterID: String, partitions: Int, template: String) {
        self.name = name
        self.clusterID = clusterID
        self.partitions = partitions
        self.template = template
    }

    private enum CodingKeys: String, CodingKey {
        case name, partitions, template, controllers, addresses, invitation, expires, replaces
        case clusterID = "cluster_id"
    }
}

/// The response to every request for `/tokens`.
package struct TokensDocument: Codable, Hashable, Sendable {
    package struct Token: Codable, Hashable, Sendable {
        package var name: String
        /// The token's permissions: `metrics`, `read`, `write` or `admin`.
        package var rights: String
        /// The key prefix to which the token is restricted; empty for all keys.
        package var prefix: String
        /// The first 16 hexadecimal digits of the token's SHA-256 hash, which distinguish tokens with the same name.
        package var id: String?

        package init(name: String, rights: String, prefix: String, id: String? = nil) {
            self.name = name
            self.rights = rights
            self.prefix = prefix
            self.id = id
        }
    }

    package var tokens: [Token]
    /// The nodes or controllers that have not yet confirmed that they have applied and saved these tokens.
    package var lagging: [String]
    /// The new secret, only in the response to `POST`.
    package var token: String?

    package init(tokens: [Token], lagging: [String]) {
        self.tokens = tokens
        self.lagging = lagging
    }
}

extension ClusterEvent.Kind {
    package static let invitationChanged: Self = "invitation_changed"
    package static let tokensChanged: Self = "tokens_changed"
}
