package import KVController
internal import KVProtocols

/// Where requests for the controller are handled.
package enum ControllerLocation: Equatable, Sendable {
    case here
    /// The controller is probably at this `host:port`.
    case at(String)
    case unknown
    /// This process is a separate controller that has handed over to an embedded one. Any of these nodes' control ports
    /// can find the active controller.
    case retired([NodeEndpoint])
}

extension Controller {
    nonisolated package func location() -> ControllerLocation {
        guard let map = publishedMap, map.system != nil else { return .here }
        return .retired(
            map.nodes.compactMap { node in node.controlAddress.map { NodeEndpoint(name: node.name, address: $0) } })
    }
}
