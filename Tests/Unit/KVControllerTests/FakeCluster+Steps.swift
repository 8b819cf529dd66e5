import KVController
import KVDocuments
import KVProtocols
import Synchronization
import Testing

/// A cluster that has its first map.
func started(_ names: [String] = four, partitions: Int = 64) async throws -> FakeCluster {
    var cluster = try FakeCluster(names, partitions: partitions)
    try await cluster.run(3000)
    return cluster
}

/// The same with `worker1` to `worker<count>`, and so few partitions that tests can name them by number.
func started(_ count: Int, partitions: Int = 16) async throws -> FakeCluster {
    try await started((1...count).map { "worker\($0)" }, partitions: partitions)
}

/// The result of a call that completes only while the cluster keeps running.
private final class Outcome: Sendable {
    let response = Mutex<Result<RecoveryDocument, any Error>?>(nil)
}

extension FakeCluster {
    /// Runs the cluster until the controller has recovered it, or has reported why it cannot.
    mutating func recover(_ request: RecoveryRequest = RecoveryRequest()) async throws -> RecoveryDocument {
        let (controller, outcome) = (controller, Outcome())
        Task {
            do {
                let response = try await controller.recover(request)
                outcome.response.withLock { $0 = .success(response) }
            } catch {
                outcome.response.withLock { $0 = .failure(error) }
            }
        }
        while true {
            if let response = outcome.response.withLock({ $0 }) { return try response.get() }
            try await run(500)
        }
    }
}

/// The node actions and queries that most scenarios use.
extension FakeCluster {
    mutating func stop(_ names: String...) throws {
        for name in names { try change(name) { $0.isUp = false } }
    }

    mutating func start(_ names: String...) throws {
        for name in names { try change(name) { $0.isUp = true } }
    }

    func events(_ kind: ClusterEvent.Kind) async -> [ClusterEvent] {
        await controller.events(limit: 1000).events.filter { $0.kind == kind }
    }

    func last(_ kind: ClusterEvent.Kind) async throws -> ClusterEvent {
        try #require(await events(kind).last)
    }
}

extension FakeNode {
    mutating func take(_ map: ClusterMap) {
        (self.map, mapEpoch, mapChecksum) = (map, map.epoch, map.checksum)
        if fence > 0, map.epoch >= fence, let own = map.node(id) { incarnation = own.incarnation }
    }

    var holdings: Holdings {
        let held = (map?.partitions ?? []).enumerated().filter { $0.element.contains(id) }
        return Holdings(
            fence: fence, map: map,
            partitions: held.map { index, membership in
                Holdings.Partition(
                    partition: PartitionID(UInt16(index)), membership: membership,
                    ballot: membership.epoch + 3,
                    hasRecords: true)
            })
    }

    /// Wipes the node's directory, so that the next process starts without any state.
    mutating func empty(incarnation: UInt64) {
        self.incarnation = incarnation
        (boot, durable) = (1, 0)
        (id, cluster, mapEpoch) = (NodeID(0), 0, 0)
    }
}

extension PolicyDocument {
    func says(_ policy: ReplicationPolicy) -> Bool {
        replicas == policy.replicas && writeQuorum == policy.write && readQuorum == policy.read
    }
}
