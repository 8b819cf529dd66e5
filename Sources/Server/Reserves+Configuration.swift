import KVConfiguration
import KVProtocols
import KVReplication
import KVStorage

extension Reserves {
    /// Derives the disk space that a node reserves so that it can keep working when the disk is full. Uses the highest
    /// size limits in the configurations of all nodes, because a node may hold a replica of data that any other node
    /// accepts.
    init(_ nodes: [NodeConfiguration]) {
        let hasRedis = nodes.contains { !$0.redis.isEmpty }
        self.init(
            valueBytes: nodes.reduce(hasRedis ? ValueLimits.defaults.redis : 1) { max($0, $1.limits.maxValueBytes) },
            transactionBytes: MachineSettings().maximumTransactionBytes
                + nodes.reduce(0) { max($0, $1.limits.maxBodyBytes) })
    }
}
