import KVClient
import KVProtocols
import KVServer
import KVSnapshot

/// Raises the key versions of the target cluster before a restore writes keys, so that they exceed all versions of the
/// cluster from which the snapshot was saved. Old ETags and fencing tokens would otherwise be unsafe. The *version
/// floor* is the new minimum for the ballot counter, which is the first component of a version.
///
/// This is also necessary if the target is the original cluster, which may have lost its versions along with its data.
struct RestoreFloor {
    private static let concurrency = 16

    private let target: RestoreTarget
    private let originalClusterCounter: UInt64
    /// Query parameters that record in the audit trail which keys the restore covers.
    private let auditQuery: String
    private let startedAt = WallClock.milliseconds()
    private var currentFloor: UInt64 = 0

    /// Whether the cluster has recorded the start of the restore.
    private(set) var isStartRecorded: Bool = false

    /// Checks whether the cluster and the token allow raising versions. If not, throws if `isRequired` is set, and
    /// otherwise prints a warning.
    /// - Parameters:
    ///   - originalClusterCounter: a ballot counter of the original cluster, which may be higher than any in the
    ///     snapshot's records.
    ///   - auditQuery: see `SnapshotSurvey.auditParameters`.
    init(
        _ target: RestoreTarget, above originalClusterCounter: UInt64, isRequired: Bool,
        auditQuery: [(String, String?)] = []
    )
        throws(CommandFailure)
    {
        self.auditQuery = auditQuery.compactMap { name, value in value.map { "&\(name)=\($0.percentEncoded)" } }
            .joined()
        self.target = target
        self.originalClusterCounter = originalClusterCounter
        guard !target.backupSupport.mayRaiseVersions else { return }
        let message =
            "cannot raise versions above those of the original cluster, so old ETags and fencing tokens are unsafe; "
            + "restore with a token that has write permission for all keys"
        if isRequired { throw CommandFailure(.error, message) }
        Output.note("warning: \(message)")
    }

    /// Raises the versions above the ballot counter `highest`. If the disks are full, it retries for a limited time.
    /// - Parameter freeUpSpace: called at most once, if the disks are too full for the elections that raise versions.
    mutating func raise(above highest: UInt64, freeUpSpace: (() async throws -> Void)? = nil) async throws {
        var deadline: ContinuousClock.Instant? = freeUpSpace == nil ? .now + WritePurpose.freeSpaceTimeout : nil
        while true {
            do { return try await raiseAllPartitions(above: highest) } catch let failure as CommandFailure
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
    private mutating func raiseAllPartitions(above highest: UInt64) async throws {
        let backupSupport: BackupSupport = target.backupSupport
        guard backupSupport.mayRaiseVersions else { return await recordStart() }
        let (counter, partitions): (UInt64, Int) = (max(highest, originalClusterCounter), backupSupport.partitions)
        guard let newFloor = VersionFloor.firstCounterAbove(counter, now: startedAt) else {
            throw CommandFailure(.error, "cannot raise versions above \(counter): the limit is about 2^61")
        }
        guard newFloor > currentFloor else { return }
        // Raise partition 0 first. Snapshot headers record the counter of partition 0, so that counter must not be
        // lower than the other partitions' counters after an interrupted restore.
        try await Self.raise(0, to: newFloor, target, auditQuery: auditQuery)
        isStartRecorded = true
        try await withThrowingTaskGroup(of: Void.self) { [target] group in
            for partition in 1..<partitions {
                if partition > Self.concurrency { try await group.next() }
                group.addTask { try await Self.raise(partition, to: newFloor, target) }
            }
            try await group.waitForAll()
        }
        currentFloor = newFloor
    }

    /// Records the start of the restore in the cluster's audit trail, without raising versions. A server records the
    /// start when it receives a version floor request for partition 0, even if it rejects that request.
    private mutating func recordStart() async {
        guard !isStartRecorded else { return }
        isStartRecorded = true
        _ = try? await target.client.request(.post, "/restore/floor?partition=0&counter=1" + auditQuery)
    }

    /// Raises one partition's versions, and concurrently probes for a full disk. Without the probe, a full disk would
    /// make the version floor request fail only after every node had tried it, with an error that does not name the
    /// cause.
    private static func raise(_ partition: Int, to counter: UInt64, _ target: RestoreTarget, auditQuery: String = "")
        async throws
    {
        try await withThrowingTaskGroup(of: Void.self) { group in
            group.addTask { try await requestFloor(partition, counter, target.client, auditQuery: auditQuery) }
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
    private static func requestFloor(_ partition: Int, _ counter: UInt64, _ client: CommandClient, auditQuery: String)
        async throws
    {
        var attemptCount: Int = 0
        try await Retry(for: .seconds(60)).run {
            "cannot raise the cluster's versions: \($0). Run the same command again to resume"
        } _: {
            attemptCount += 1
            // A second attempt is normal, because raising versions starts an election.
            if attemptCount == 4 {
                Output.note(
                    "waiting for partition \(partition), because a restore raises the versions of all partitions")
            }
            let response: ServerResponse = try await client.request(
                .post, "/restore/floor?partition=\(partition)&counter=\(counter)" + auditQuery)
            // A success status from a proxy or login page must not be mistaken for a confirmation.
            _ = try client.decode(Confirmation.self, from: response)
        }
    }

    private struct Confirmation: Decodable { let counter: UInt64 }
}
