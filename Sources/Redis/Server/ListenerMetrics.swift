package import KVLimits
package import KVNode
import Synchronization

/// The totals of a node's listeners, for `/metrics` and `/top`.
package final class ListenerMetrics: Sendable {
    let connections = Atomic(0)
    let readOnlyConnectionLimit: ConnectionLimit
    let sampler: RequestSampler
    let blockedClients = Atomic(0)
    let bufferBytes = Atomic(0)
    let commands = Atomic(0)
    let batches = Atomic(0)
    let resends = Atomic(0)
    let notAppliedCommands = Atomic(0)
    let uncertainCommands = Atomic(0)
    let protocolErrors = Atomic(0)
    let droppedConnections = Atomic(0)

    package init(maximumConnections: Int, sampler: RequestSampler = RequestSampler()) {
        readOnlyConnectionLimit = ConnectionLimit(maximumConnections)
        self.sampler = sampler
    }

    package var counters: [NodeStatus.Counter] {
        [
            metric("commands", "Redis commands received.", commands),
            metric("batches", "Batches of Redis commands sent to a leader.", batches),
            metric("resends", "Batches that were resent because their outcome was unknown.", resends),
            metric("not_applied", "Redis commands that failed without being run.", notAppliedCommands),
            metric("uncertain", "Redis commands whose outcome remained unknown.", uncertainCommands),
            metric("protocol_errors", "Redis connections closed because of invalid input.", protocolErrors),
            metric(
                "dropped_connections", "Redis connections closed or rejected because of a limit.", droppedConnections),
        ]
    }

    package var gauges: [NodeStatus.Counter] {
        [
            metric("connections", "Open Redis connections.", connections),
            metric("blocked_clients", "Redis clients waiting in a blocking command.", blockedClients),
            metric("buffer_bytes", "Bytes buffered for Redis connections.", bufferBytes),
        ]
    }

    private func metric(_ name: String, _ help: String, _ value: borrowing Atomic<Int>) -> NodeStatus.Counter {
        NodeStatus.Counter(name: "redis_" + name, help: help, value: UInt64(clamping: value.load(ordering: .relaxed)))
    }
}

extension Atomic where Value == Int {
    func increment(_ amount: Int = 1) { add(amount, ordering: .relaxed) }
}
