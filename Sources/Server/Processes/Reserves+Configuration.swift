import KVConfiguration
import KVProtocols
import KVReplication
import KVStorage

extension Reserves {
    /// A node may hold a replica of what any other accepts, so the highest limits of all of them count.
    init(_ nodes: [NodeConfiguration]) {
        let hasRedis = nodes.contains { !$0.redis.isEmpty }
        self.init(
            valueBytes: nodes.reduce(hasRedis ? ValueLimits.standard.redis : 1) { max($0, $1.limits.maxValueBytes) },
            transactionBytes: MachineSettings().transactionBytes + nodes.reduce(0) { max($0, $1.limits.maxBodyBytes) })
    }
}
