import KVProtocols
import KVReplication
import KVStorage
import Logging

/// Ticks the machines, and limits how many of them repair members at the same time.
extension NodeCore {
    /// The number of partitions in which this node repairs a member at the same time. After a member's absence all
    /// partitions at once would use too much memory, and fill the queues in which clients wait.
    static let maximumRepairs = 8
    /// A repair without an answer for this many milliseconds no longer counts towards the limit.
    private static let repairTimeout: UInt64 = 1_000
    /// This many milliseconds after the last operation of a client, copies are assumed to delay nobody.
    private static let calmAfter: UInt64 = 500

    var isCalm: Bool { now >= servedAt + Self.calmAfter }

    func tickMachines() {
        lastMachineTick = now
        watchJournal()
        guard refusal == nil else { return }
        endExpired()
        let since = now - min(now, Self.repairTimeout)
        var repairs = replicas.count { $0?.machine.isRepairing(since: since) == true }
        for (index, replica) in replicas.enumerated() {
            guard let replica else { continue }
            let partition = PartitionID(UInt16(index))
            let wasRepairing = replica.machine.isRepairing(since: since)
            let mayBegin = wasRepairing || repairs < Self.maximumRepairs
            if mayBegin != replica.mayBeginRepair || isCalm != replica.isCalm {
                replica.mayBeginRepair = mayBegin
                replica.isCalm = isCalm
                step(partition, .repair(isAllowed: mayBegin, isCalm: isCalm))
            }
            step(partition, .tick)
            if !wasRepairing, replica.machine.isRepairing(since: since) { repairs += 1 }
        }
        audits.plan(replicas.lazy.compactMap { $0.map { ($0.turn.store.partition, $0.machine.auditWork) } })
    }

    /// Tracks and logs stalls of the journal. Full and failed disks are reported elsewhere.
    private func watchJournal() {
        if !isDegradationLogged, let hang = storage.hang {
            logger.warning("storage is degraded", metadata: ["error": "\(hang)"])
            isDegradationLogged = true
        }
        diskProbe?.tick(durable: storage.durable, now: now)
        guard storage.failure == nil, !storage.isJournalRejected else { return journalWatch = JournalWatch() }
        switch journalWatch.look(appended: storage.appended, durable: storage.durable, now: now) {
        case nil:
            break
        case .stalled:
            logger.warning(
                "the disk has not synced the journal for more than a second: nothing is acknowledged here meanwhile",
                metadata: ["durable": "\(storage.durable)", "appended": "\(storage.appended)"])
        case .over(let milliseconds):
            logger.notice("the disk syncs the journal again", metadata: ["stalled_ms": "\(milliseconds)"])
        }
    }
}
