package import KVHTTP
package import KVProtocols
package import KVService
package import ServiceLifecycle

/// What runs a server and decides when it stops: a dedicated process, or an application that embeds the server.
package enum ServerOwner: Sendable {
    /// The server runs in a dedicated process, and stops on SIGTERM or SIGINT. With `stopsOnEndOfInput`, it also stops
    /// when standard input closes.
    case process(stopsOnEndOfInput: Bool)
    /// The server is embedded in an application, and stops with the graceful shutdown of its enclosing `ServiceGroup`.
    case hostApplication(any NodeHost)

    var hostApplication: (any NodeHost)? {
        if case .hostApplication(let hostApplication) = self { hostApplication } else { nil }
    }
}

/// Health checks for an application that embeds a node. They cover problems that the node's replication core cannot
/// detect. Each returns `nil` if there is no problem.
package struct HostChecks: Sendable {
    /// Why the whole backend is considered corrupt.
    package let corruptionReason: @Sendable () -> String?
    /// Why a rolling deploy must not continue yet.
    package let rolloutObstacle: @Sendable () -> String?
}

/// An application that embeds a node.
package protocol NodeHost: Sendable {
    /// Whether it is certain that the nodes never belonged to an earlier cluster. See
    /// `ControllerSettings.hasNoEarlierCluster`.
    var hasNoEarlierCluster: Bool { get }

    /// Whether the node listens on its HTTP, peer and control ports. Without them, it must be its cluster's only node.
    var opensPorts: Bool { get }

    /// Returns whether the application has asked to create the cluster since the last call.
    func takeBootstrapRequest() -> Bool

    /// The node's request to leave the cluster. It outlives the node's restarts.
    var departure: DepartureRequest { get }

    /// Creates the service that handles the application's in-process calls. The node runs that service like its network
    /// listeners, and calls this method again when it restarts after a repair.
    func makeListener(for service: KeyService, checks: HostChecks, httpAPI: InProcessServer) -> any Service

    /// Reports why the node is not serving yet. The node keeps retrying.
    func reportStartDelayed(by condition: HealthFinding)
}
