import KVConfiguration
import KVProtocols
import KVReplication
import KVStorage

extension Reserves {
    /// Derives the disk space that a node reserves for a full disk from the size limits in the configuration. Uses the
    /// highest limits of all nodes, because a node may hold a replica of data that any other node accepts.
    init(_ nodes: [NodeConfiguration]) {
        let hasRedis = nodes.contains { !$0.redis.isEmpty }
        self.init(
            valueBytes: nodes.reduce(hasRedis ? ValueLimits.defaults.redis : 1) { max($0, $1.limits.maxValueBytes) },
            transactionBytes: MachineSettings().maximumTransactionBytes
                + nodes.reduce(0) { max($0, $1.limits.maxBodyBytes) })
    }
}
