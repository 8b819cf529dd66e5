public import KVProtocols
import KVStorage
public import KVReplication
import KVPeers
import Synchronization

extension Node: NodeService {
    public var name: String { settings.name }
    public var level: Int { knownLevel.load(ordering: .relaxed) }
    public var maximumValueLength: Int { settings.maximumValueLength }
    public var hasOnePartition: Bool { settings.partitions == 1 }
    public var clusterTime: UInt64 { clusterClock.milliseconds() }
    public func expiry(afterMilliseconds ttl: UInt64) -> UInt64 { clusterClock.expiry(afterMilliseconds: ttl) }

    static let peerRequestTimeoutMilliseconds: UInt64 = 2_000

    public func submit(
        _ operation: Operation, timeoutMilliseconds: Int, completion: @escaping @Sendable (OperationResult) -> Void
    ) {
        guard let key = operation.key else {
            return completion(OperationResult(outcome: .rejected(.failed), leader: nil))
        }
        let deadline = Clocks.monotonicMilliseconds() + UInt64(max(1, timeoutMilliseconds))
        core.submit(key.partition(of: settings.partitions), operation, deadline: deadline, completion: completion)
    }

    public func submit(
        _ operations: [(id: Int, operation: Operation)], timeoutMilliseconds: Int,
        completion: @escaping @Sendable (Int, OperationResult) -> Void
    ) {
        let deadline: UInt64 = Clocks.monotonicMilliseconds() + UInt64(max(1, timeoutMilliseconds))
        core.run { core in
            if let core { return core.operations.begin(operations, deadline: deadline, completion: completion) }
            for (id, _) in operations { completion(id, OperationResult(outcome: .rejected(.failed), leader: nil)) }
        }
    }

    public func local(_ key: Key) async throws(StorageError) -> Record? {
        try await core.read(key.partition(of: settings.partitions), key).get()
    }

    public func replicas(of key: Key) async -> ReplicasReply {
        let partition = key.partition(of: settings.partitions)
        let report = await core.report()
        let membership = report?.map?.partitions[Int(partition.rawValue)] ?? .none
        let leader = report?.leaders[Int(partition.rawValue)]
        let deadline = Clocks.monotonicMilliseconds() + Self.peerRequestTimeoutMilliseconds
        let replicas = await withTaskGroup(of: (Int, ReplicasReply.Replica).self) { tasks in
            for (index, node) in membership.everyone.enumerated() {
                let name = report?.map?.node(node)?.name ?? "node \(node)"
                tasks.addTask {
                    let reply = await self.core.sendRequest(node, .replica(partition, key), deadline: deadline)
                    return (index, Self.replica(name, reply))
                }
            }
            return await tasks.reduce(into: []) { $0.append($1) }.sorted { $0.0 < $1.0 }.map(\.1)
        }
        let leaderName = leader.flatMap { report?.map?.node($0)?.name }
        return ReplicasReply(
            partition: partition, leader: Self.leaderName(replicas, presumed: leaderName), replicas: replicas)
    }

    /// The name of the replica that reports being the leader. If there is none, returns the presumed leader, unless
    /// that node has just reported that it is not the leader.
    static func leaderName(_ replicas: [ReplicasReply.Replica], presumed: String?) -> String? {
        if let leader = replicas.first(where: \.isLeader) { return leader.node }
        let deniesLeadership = replicas.contains { $0.node == presumed && $0.state != .unreachable }
        return deniesLeadership ? nil : presumed
    }

    private static func replica(_ name: String, _ reply: PeerReply?) -> ReplicasReply.Replica {
        guard case .replica(let result)? = reply else {
            return ReplicasReply.Replica(node: name, isLeader: false, state: .unreachable, record: nil)
        }
        switch result {
        case .holds(let record, let isLeader):
            return ReplicasReply.Replica(node: name, isLeader: isLeader, state: .ok, record: record)
        case .missing(let isLeader):
            return ReplicasReply.Replica(node: name, isLeader: isLeader, state: .missing, record: nil)
        case .corruptRecord(let isLeader):
            return ReplicasReply.Replica(node: name, isLeader: isLeader, state: .damaged, record: nil)
        }
    }
}
