package import KVProtocols
package import KVReplication
import KVSystem
import KVPeers

/// Sends requests to the application (`PartitionApplication`) that runs at the leader of any partition, such as the
/// executor of Redis commands. Thread-safe.
package protocol ApplicationGateway: Sendable {
    /// The cluster's time, in milliseconds since 1970.
    var clusterTime: UInt64 { get }

    /// Sends the request once to the leader of the key's partition. `completion` is called once, on any thread, perhaps
    /// before this method returns, and must not block. If the leader failed without responding, `onLeaderLoss` is
    /// called before `completion`.
    func call(
        at key: Key, _ request: [UInt8], timeoutMilliseconds: UInt64, onLeaderLoss: @escaping @Sendable () -> Void,
        completion: @escaping @Sendable (ApplicationReply) -> Void)

    /// Adds a front end's requests to the traffic that the console shows.
    func recordTraffic(_ traffic: Traffic)

    /// Records, for the cluster's status, that a client's request has failed after `duration` without a response.
    func recordFailure(at key: Key, isWrite: Bool, afterMilliseconds duration: UInt64)

    /// Returns the number of replicas and the write quorum of the key's partition; `nil` without a cluster map.
    func replication(at key: Key) async -> (replicas: Int, writeQuorum: Int)?

    /// Checks whether this node is cut off. That is the case if, for longer than a node takes to start, it has had no
    /// cluster map or has been unable to reach a write quorum of the key's partition. `completion` may run on any
    /// thread.
    func checkIfCutOff(fromReplicasOf key: Key, completion: @escaping @Sendable (_ isCutOff: Bool) -> Void)
}

extension Node: ApplicationGateway {
    /// The time allowed for joining the cluster. A node that still has no cluster map after this long is waiting for an
    /// operator or for other nodes.
    private static let joinTimeoutMilliseconds: UInt64 = 10_000

    package func call(
        at key: Key, _ request: [UInt8], timeoutMilliseconds: UInt64, onLeaderLoss: @escaping @Sendable () -> Void,
        completion: @escaping @Sendable (ApplicationReply) -> Void
    ) {
        let partition = key.partition(of: settings.partitions)
        core.run { core in
            guard let core else { return completion(.rejected(.failed)) }
            core.applicationCalls.call(
                partition, request, timeout: timeoutMilliseconds, completion: completion, onLeaderLoss: onLeaderLoss)
        }
    }

    package func checkIfCutOff(fromReplicasOf key: Key, completion: @escaping @Sendable (Bool) -> Void) {
        if !core.enqueue(.report { [self] in completion(isCutOff($0, from: key)) }) { completion(false) }
    }

    private func isCutOff(_ report: CoreReport, from key: Key) -> Bool {
        if isIsolatedFromPeers(report) { return true }
        guard let map = report.map else {
            return Clocks.monotonicMilliseconds() >= createdAt + Self.joinTimeoutMilliseconds
        }
        let membership = map.partitions[Int(key.partition(of: settings.partitions).rawValue)]
        let unreachableNodes = network.failures.filter { $0.isLasting && $0.kind == .unreachable }.map(\.peer.node)
        return !membership.isWriteQuorum(
            membership.everyone.filter { !unreachableNodes.contains($0) }, policy: map.unsizedPolicy)
    }

    package func recordTraffic(_ traffic: Traffic) { core.run { $0?.operations.addTraffic(traffic) } }

    package func recordFailure(at key: Key, isWrite: Bool, afterMilliseconds duration: UInt64) {
        let partition: PartitionID = key.partition(of: settings.partitions)
        core.run { core in
            guard let operations = core?.operations else { return }
            operations.outcomeMonitor.recordCommandTimeout(
                in: partition, leader: operations.leader(of: partition), isWrite: isWrite, after: duration)
        }
    }

    package func replication(at key: Key) async -> (replicas: Int, writeQuorum: Int)? {
        guard let map = await clusterMap() else { return nil }
        let membership = map.partitions[Int(key.partition(of: settings.partitions).rawValue)]
        let count = membership.members.count
        return (count, (membership.quorum ?? map.unsizedPolicy.quorum).write(of: count))
    }
}
