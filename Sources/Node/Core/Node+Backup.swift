public import KVProtocols
public import KVReplication
import KVSystem
import KVPeers

extension Node: BackupSource {
    private static let backupPageBytes = 3 << 20
    /// The time limit for collecting one page. It is well below the time after which the controller retries a read on
    /// another node.
    private static let backupPageMilliseconds: UInt64 = 100
    /// The timeout, in milliseconds, of one step, which is one request to the leader for the next records. The timeout
    /// is long because the records may take a long time on a slow link, and a retry would queue them again. If the
    /// leader fails, its closed link ends the wait sooner.
    private static let backupStepTimeout: UInt64 = 30_000

    public func clusterMap() async -> ClusterMap? { await core.perform { $0.cluster.map } ?? nil }

    public func backUp(_ partition: PartitionID, _ request: BackupRequest) async -> BackupReply {
        await Self.collectBackupPage(request) {
            await sendToLeader(of: partition, .backup(partition, $0), deadline: $1)
        }
    }

    /// Collects the replies to many short requests (steps) into one page. Short steps do not hold up the leader's other
    /// work, and large pages save round trips to a distant client.
    static func collectBackupPage(
        _ request: BackupRequest, sendRequest: (BackupRequest, _ deadline: UInt64) async -> PeerReply?
    ) async -> BackupReply {
        let began = Clocks.monotonicMilliseconds()
        let deadline = began + Self.peerRequestTimeoutMilliseconds
        var (request, page, bytes) = (request, BackupReply(.waiting), 0)
        while true {
            var step = BackupReply(.notLeader)
            if case .backup(let reply)? = await sendRequest(request, began + Self.backupStepTimeout) {
                step = reply
            }
            switch step.state {
            case .complete, .busy, .lost, .overflowed: return step
            case .waiting, .notLeader: if page.next == nil { page.state = step.state }
            case .scanning, .scanned:
                page.records += step.records
                (page.state, page.next, request.cursor) = (step.state, step.next, step.next)
                bytes += step.records.reduce(0) { $0 + BackupReply.cost(of: $1) }
            }
            let limit = page.next == nil ? deadline : began + Self.backupPageMilliseconds
            guard page.state != .scanned, bytes < Self.backupPageBytes, Clocks.monotonicMilliseconds() < limit else {
                return page
            }
            // Sleeping leaves most of the leader's time to clients.
            do { try await Task.sleep(for: .milliseconds(step.next == nil ? 20 : 1)) } catch { return page }
        }
    }

    public func cutBackup(_ id: BackupID) async -> BackupCutResult {
        let end: UInt64 = Clocks.monotonicMilliseconds() + Self.peerRequestTimeoutMilliseconds
        var attempt: CutAttempt?
        repeat {
            attempt = await withCheckedContinuation { [previous = attempt] continuation in
                core.run { core in
                    guard let core else { return continuation.resume(returning: nil) }
                    core.cutBackup(
                        id, after: previous, deadline: core.context.now + Self.peerRequestTimeoutMilliseconds
                    ) {
                        continuation.resume(returning: $0)
                    }
                }
            }
        } while attempt?.unavailable == [] && attempt?.broken != [] && Clocks.monotonicMilliseconds() < end
        for group in attempt?.pages ?? [] {
            guard let leader = group.leader else { continue }
            let failed: [PartitionID] = group.partitions.filter { attempt?.unavailable.contains($0) == true }
            if !failed.isEmpty { core.enqueue(.invalidateLeader(leader, failed)) }
        }
        return attempt?.backupResult ?? .failed(unavailable: [])
    }

    public func pollBackup(_ id: BackupID, ends: Bool) async -> [PartitionID] {
        await withCheckedContinuation { continuation in
            core.run { core in
                guard let core else { return continuation.resume(returning: []) }
                core.pollBackup(id, ends: ends) { continuation.resume(returning: $0) }
            }
        }
    }

    public func raiseVersions(in partition: PartitionID, to counter: UInt64) async -> Bool {
        let deadline = Clocks.monotonicMilliseconds() + Self.peerRequestTimeoutMilliseconds
        while Clocks.monotonicMilliseconds() < deadline {
            let reply = await sendToLeader(of: partition, .versionFloor(partition, counter), deadline: deadline)
            if reply == .outcome(.barrierPassed) { return true }
            do { try await Task.sleep(for: .milliseconds(20)) } catch { break }
        }
        return false
    }

    private func sendToLeader(of partition: PartitionID, _ request: PeerRequest, deadline: UInt64) async -> PeerReply? {
        guard let leader = await core.perform({ $0.operations.leader(of: partition) }) ?? nil else { return nil }
        let reply = await core.sendRequest(leader, request, deadline: deadline)
        switch reply {
        case nil, .outcome(.rejected(.notLeader))?: core.enqueue(.invalidateLeader(leader, [partition]))
        case .backup(let step)? where step.state == .notLeader: core.enqueue(.invalidateLeader(leader, [partition]))
        default: break
        }
        return reply
    }
}
