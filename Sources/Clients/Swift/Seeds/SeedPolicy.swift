/// How a client uses its *seeds*: the addresses that it was given, as opposed to those in the cluster map, which may be
/// unreachable from its machine.
package struct SeedPolicy: Sendable {
    package enum Destination: Hashable, Sendable {
        case anyServer
        case controller
        /// The named node, or the controller, which forwards requests to that node.
        case node(String)

        var node: String? { if case .node(let name) = self { name } else { nil } }
    }

    package var destination: Destination = .anyServer
    /// The timeout that servers are given for a call; `nil` for a little less than the client's timeout.
    package var serverTimeout: Duration?
    /// If set, every seed after the first is a guess. It is used only if this accepts its health report, and its
    /// failure is not reported.
    package var acceptsGuess: (@Sendable (ServerAddress, ServerHealth) async -> Bool)?
    /// Describes a failed attempt in the application's terms, for the `message` and the `causes` of a `StoreError`.
    package var explain: (@Sendable (FailedAttempt) async -> (message: String, cause: any Error))?

    package init() {}
}

/// The server that a seed leads to: the seed itself, or the controller whose address it reported.
package struct SeedServer: Sendable {
    /// The seed's index.
    let index: Int
    package var address: ServerAddress
    /// Set if the address was reported by a node, so that a server of another cluster rejects the requests.
    package var clusterID: String?
    /// Whether this is a node that is not ready, or a control port without a working controller. It can still serve
    /// local reads and report its problem.
    var isLastResort = false
}
