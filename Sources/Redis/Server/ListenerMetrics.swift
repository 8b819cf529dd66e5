import KVLimits
package import KVNode
import Synchronization

/// The totals of a node's listeners, for `/metrics`.
package final class ListenerMetrics: Sendable {
    let connections = Atomic(0)
    let readOnlyConnections: ConnectionLimit
    let blocked = Atomic(0)
    let bufferBytes = Atomic(0)
    let commands = Atomic(0)
    let batches = Atomic(0)
    let resends = Atomic(0)
    let notApplied = Atomic(0)
    let uncertain = Atomic(0)
    let protocolErrors = Atomic(0)
    let dropped = Atomic(0)

    package init(maximumConnections: Int) { readOnlyConnections = ConnectionLimit(maximumConnections) }

    package var counters: [NodeStatus.Counter] {
        [
            metric("commands", "Redis commands received.", commands),
            metric("batches", "Batches of Redis commands sent to a leader.", batches),
            metric("resends", "Batches that were resent because their outcome was unknown.", resends),
            metric("not_applied", "Redis commands that failed without being run.", notApplied),
            metric("uncertain", "Redis commands whose outcome remained unknown.", uncertain),
            metric("protocol_errors", "Redis connections closed because of invalid input.", protocolErrors),
            metric("dropped_connections", "Redis connections closed or rejected because of a limit.", dropped),
        ]
    }

    package var gauges: [NodeStatus.Counter] {
        [
            metric("connections", "Open Redis connections.", connections),
            metric("blocked_clients", "Redis clients waiting in a blocking command.", blocked),
            metric("buffer_bytes", "Bytes buffered for Redis connections.", bufferBytes),
        ]
    }

    private func metric(_ name: String, _ help: String, _ value: borrowing Atomic<Int>) -> NodeStatus.Counter {
        NodeStatus.Counter(name: "redis_" + name, help: help, value: UInt64(clamping: value.load(ordering: .relaxed)))
    }
}

extension Atomic where Value == Int {
    func count(_ amount: Int = 1) { add(amount, ordering: .relaxed) }
}
