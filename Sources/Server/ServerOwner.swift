package import KVProtocols
package import KVService
package import ServiceLifecycle

/// The owner of a server, which runs it and decides when it stops.
package enum ServerOwner: Sendable {
    /// The server owns the process, and stops on SIGTERM or SIGINT.
    case process(stopsOnEndOfInput: Bool)
    /// The server is embedded in an application, and stops with the graceful shutdown of its enclosing `ServiceGroup`.
    case host(any NodeHost)

    var host: (any NodeHost)? {
        if case .host(let host) = self { host } else { nil }
    }
}

/// Health checks that the node's core cannot perform. Each returns `nil` if there is no problem.
package struct HostChecks: Sendable {
    /// Why the whole backend is considered corrupt.
    package let corruption: @Sendable () -> String?
    /// Why a rolling deploy must not continue yet.
    package let rolloutObstacle: @Sendable () -> String?
}

/// An application that embeds a node.
package protocol NodeHost: Sendable {
    /// See `ControllerSettings.hasNoPredecessor`.
    var hasNoPredecessor: Bool { get }

    /// The node's request to leave the cluster. It outlives the node's restarts.
    var departure: DepartureRequest { get }

    /// Creates the front end for the application's own calls. The node runs it like its other listeners, and calls this
    /// again when it restarts after a repair.
    func listener(for service: KeyService, checks: HostChecks) -> any Service

    /// Reports why the node is not serving yet. The node keeps retrying.
    func startIsDelayed(by condition: NodeCondition)
}
