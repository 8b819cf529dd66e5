package import KVProtocols
package import KVReplication

/// Reaches the application of any partition. Safe from any thread.
package protocol ApplicationGateway: Sendable {
    /// Makes one attempt at the leader of the key's partition. `completion` is called once, on any thread, perhaps
    /// before this returns, and must not block. `onLeaderLoss` precedes it if the leader failed without responding.
    func call(
        at key: Key, _ request: [UInt8], timeoutMilliseconds: UInt64, onLeaderLoss: @escaping @Sendable () -> Void,
        completion: @escaping @Sendable (ApplicationReply) -> Void)

    /// Adds a front end's requests to the traffic that the console shows.
    func count(_ traffic: Traffic)

    /// The partition's number of replicas and write quorum; `nil` without a cluster map.
    func replication(at key: Key) async -> (replicas: Int, writeQuorum: Int)?
}

extension Node: ApplicationGateway {
    package func call(
        at key: Key, _ request: [UInt8], timeoutMilliseconds: UInt64, onLeaderLoss: @escaping @Sendable () -> Void,
        completion: @escaping @Sendable (ApplicationReply) -> Void
    ) {
        let partition = key.partition(of: settings.partitions)
        core.run { core in
            guard let core else { return completion(.refused(.failed)) }
            core.calls.call(
                partition, request, timeout: timeoutMilliseconds, completion: completion, onLeaderLoss: onLeaderLoss)
        }
    }

    package func count(_ traffic: Traffic) { core.run { $0?.operations.add(traffic) } }

    package func replication(at key: Key) async -> (replicas: Int, writeQuorum: Int)? {
        guard let map = await clusterMap() else { return nil }
        let membership = map.partitions[Int(key.partition(of: settings.partitions).rawValue)]
        let count = membership.members.count
        return (count, (membership.quorum ?? map.unsizedPolicy.quorum).write(of: count))
    }
}
