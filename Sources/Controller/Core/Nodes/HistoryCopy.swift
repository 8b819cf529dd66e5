package import KVDocuments
package import KVProtocols
import KVSystem
import Synchronization

/// A node's copy of the cluster's traffic history; see `HistoryReplication`. It also serves the console's charts
/// while no controller is active.
package final class HistoryCopy: Sendable {
    private struct State {
        var traffic: ClusterTraffic
        /// The ID of the controller process that responded last.
        var controller: UInt64?
        /// The nodes whose history that controller has not received from here.
        var unsent: Set<NodeID> = []
    }

    private let state: Mutex<State>
    private let members: @Sendable () -> [NodeInfo]

    /// - Parameter members: returns the nodes of this node's cluster map.
    package init(clock: ControllerClock = .system, members: @escaping @Sendable () -> [NodeInfo]) {
        state = Mutex(State(traffic: ClusterTraffic(clock: clock)))
        self.members = members
    }

    package func fill(_ heartbeat: inout Heartbeat) {
        heartbeat.history = state.locked { [heartbeat] state -> [TrafficSample]? in
            // The node's own samples cover the time in which no controller receives its reports.
            state.traffic.record(heartbeat, hasJustStarted: false)
            guard heartbeat.traffic != nil || !state.unsent.isEmpty else { return nil }
            return Self.next(of: state).flatMap { state.traffic.samples(of: $0) }
        }
    }

    package func observe(_ reply: HeartbeatReply?, to heartbeat: Heartbeat) {
        guard let reply, reply.verdict == .welcome, reply.isRelay != true else { return }
        let nodes: Set<NodeID> = Set(members().map(\.id))
        state.locked { state in
            for former in state.traffic.nodes.subtracting(nodes) { state.traffic.forget(former) }
            state.unsent =
                reply.controller == state.controller
                ? state.unsent.subtracting(Self.next(of: state)) : state.traffic.nodes
            state.controller = reply.controller
            // A new controller's newest samples may cover only part of their time.
            state.traffic.merge(reply.history ?? [], of: nodes, replacing: state.unsent.isEmpty)
        }
    }

    /// - Parameter name: one node, or `nil` for all nodes.
    /// - Throws: `ControllerError.unknownNode`.
    package func document(_ range: HistoryDocument.Range, of name: String?) throws(ControllerError) -> HistoryDocument {
        let nodes: [NodeID] = members().filter { name == nil || $0.name == name }.map(\.id)
        if let name, nodes.isEmpty { throw ControllerError(.unknownNode, "The cluster has no node named \(name).") }
        return state.locked { $0.traffic.document(range, of: nodes) }
    }

    private static func next(of state: State) -> [NodeID] {
        Array(state.unsent.sorted().prefix(HistoryReplication.nodesPerMessage))
    }
}
