import KVClient
import KVProtocols
import KVSystem
import KVSnapshot

/// Raises the key versions of the target cluster before a restore writes keys, so that they exceed all versions of the
/// cluster from which the snapshot was saved. Old ETags and fencing tokens would otherwise be unsafe. The *version
/// floor* is the new minimum for the ballot counter, which is the first component of a version.
///
/// This is also necessary if the target is the original cluster, which may have lost its versions along with its data.
struct RestoreFloor {
    private static let concurrency = 16

    private let target: RestoreTarget
    private let counter: UInt64
    /// Query parameters that record in the audit trail which keys the restore covers.
    private let auditQuery: TransferContext.Query

    /// Whether the cluster has recorded the start of the restore.
    private(set) var isStartRecorded: Bool = false

    /// - Parameter highest: the highest known ballot counter of the original cluster.
    init(_ target: RestoreTarget, above highest: UInt64, auditQuery: TransferContext.Query) throws(TransferError) {
        self.target = target
        self.auditQuery = auditQuery
        counter = try Self.firstCounter(above: highest, now: target.context.now)
    }

    static func firstCounter(above highest: UInt64, now: UInt64) throws(TransferError) -> UInt64 {
        if let counter = VersionFloor.firstCounterAbove(highest, now: now) { return counter }
        throw TransferError(.error, "cannot raise versions above \(highest): the limit is about 2^61")
    }

    /// Raises the versions. If the disks are full, it retries for a limited time.
    /// - Parameter freeUpSpace: called at most once, if the disks are too full for the elections that raise versions.
    mutating func raise(freeUpSpace: (() async throws -> Void)?) async throws {
        var deadline: ContinuousClock.Instant? = freeUpSpace == nil ? .now + WritePurpose.freeSpaceTimeout : nil
        while true {
            do { return try await raiseAllPartitions() } catch let failure as TransferError
                where failure.isDiskFull
            {
                guard .now < deadline ?? .now + WritePurpose.freeSpaceTimeout else { throw failure }
                if deadline == nil, let freeUpSpace {
                    await recordStart()
                    try await freeUpSpace()
                }
                deadline = deadline ?? .now + WritePurpose.freeSpaceTimeout
            }
        }
    }

    /// Raises the versions of every partition, because keys that are not in the snapshot, such as released locks, also
    /// had versions.
    private mutating func raiseAllPartitions() async throws {
        // Raise partition 0 first. Snapshot headers record the counter of partition 0, so that counter must not be
        // lower than the other partitions' counters after an interrupted restore.
        let total = UInt64(target.backupSupport.partitions)
        target.context.progress(.raisingVersions, 0, of: total)
        defer { target.context.endProgress() }
        try await Self.raise(0, to: counter, target, auditQuery: auditQuery)
        isStartRecorded = true
        try await withThrowingTaskGroup(of: Void.self) { [target, counter] group in
            for partition in 1..<target.backupSupport.partitions {
                if partition > Self.concurrency {
                    try await group.next()
                    target.context.progress(.raisingVersions, partition - Self.concurrency, of: total)
                }
                group.addTask { try await Self.raise(partition, to: counter, target) }
            }
            try await group.waitForAll()
        }
    }

    /// Records the start of the restore in the cluster's audit trail, without raising versions. A server records the
    /// start when it receives a version floor request for partition 0.
    private mutating func recordStart() async {
        guard !isStartRecorded else { return }
        isStartRecorded = true
        _ = try? await target.context.request(
            .post, "/restore/floor", [("partition", "0"), ("counter", "1")] + auditQuery)
    }

    /// Raises one partition's versions, and concurrently probes for a full disk. Without the probe, a full disk would
    /// make the version floor request fail only after every node had tried it, with an error that does not name the
    /// cause.
    private static func raise(
        _ partition: Int, to counter: UInt64, _ target: RestoreTarget, auditQuery: TransferContext.Query = []
    )
        async throws
    {
        try await withThrowingTaskGroup(of: Void.self) { group in
            group.addTask { try await requestFloor(partition, counter, target.context, auditQuery: auditQuery) }
            group.addTask {
                while true {
                    try await Task.sleep(for: .seconds(1))
                    guard let diskFullError = await target.diskFullError(in: partition) else { continue }
                    throw WritePurpose.diskFullFailure(diskFullError, "cannot raise the cluster's versions")
                }
            }
            defer { group.cancelAll() }
            try await group.next()
        }
    }

    /// Sends one partition's version floor request, with retries. The request is idempotent, so an unknown outcome can
    /// be retried too.
    private static func requestFloor(
        _ partition: Int, _ counter: UInt64, _ context: TransferContext, auditQuery: TransferContext.Query
    )
        async throws
    {
        var attemptCount: Int = 0
        try await Retry(for: .seconds(60)).run {
            "cannot raise the cluster's versions: \($0). Run the same command again to resume"
        } _: {
            attemptCount += 1
            // A second attempt is normal, because raising versions starts an election.
            if attemptCount == 4 {
                context.note(
                    "waiting for partition \(partition), because a restore raises the versions of all partitions")
            }
            let response: ServerResponse = try await context.request(
                .post, "/restore/floor", [("partition", String(partition)), ("counter", String(counter))] + auditQuery)
            // A success status from a proxy or login page must not be mistaken for a confirmation.
            _ = try context.decode(Confirmation.self, from: response)
        }
    }

    private struct Confirmation: Decodable { let counter: UInt64 }
}
