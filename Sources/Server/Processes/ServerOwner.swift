package import KVProtocols
package import KVService
package import ServiceLifecycle

/// The program that runs a server, and decides when it stops.
package enum ServerOwner: Sendable {
    /// The server has the process to itself, and stops at SIGTERM or SIGINT.
    case process(stopsOnEndOfInput: Bool)
    /// The server is a guest, and stops with the graceful shutdown of its enclosing `ServiceGroup`.
    case host(any NodeHost)

    var host: (any NodeHost)? {
        if case .host(let host) = self { host } else { nil }
    }
}

/// The parts of a node's health that its core does not know. Each returns `nil` if there is no problem.
package struct HostChecks: Sendable {
    /// Why the whole backend is considered corrupt.
    package let corruption: @Sendable () -> String?
    /// Why a rolling deploy must not continue yet.
    package let rolloutObstacle: @Sendable () -> String?
}

/// A program with a node inside it.
package protocol NodeHost: Sendable {
    /// See `ControllerSettings.hasNoPredecessor`.
    var hasNoPredecessor: Bool { get }

    /// It outlives the node's restarts.
    var departure: DepartureRequest { get }

    /// The front end for the program's own calls. The node runs it like its other listeners, and asks for a new one
    /// when it restarts after a repair.
    func listener(for service: KeyService, checks: HostChecks) -> any Service

    /// Reports why the node does not serve yet. It keeps trying.
    func startIsDelayed(by condition: NodeCondition)
}
