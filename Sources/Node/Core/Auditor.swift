import KVProtocols
import KVReplication
import KVStorage
import Logging

/// Handles the findings of the scrub, and of listings, which find damaged records too.
extension NodeCore {
    /// A record in the backend failed verification. If this node would still serve that record, its version counts as
    /// unknown from now on, which the leader notices when it compares digests; a leader itself asks the other members
    /// at once.
    /// - Parameter isCurrent: the error occurred in this turn of the core, so the record can't have been replaced
    ///   since.
    func foundDamaged(_ partition: PartitionID, _ key: Key, _ error: StorageError, isCurrent: Bool = false) {
        guard let replica = replicas[Int(partition.rawValue)], replica.machine.isMember,
            isCurrent || isDamagedNow(partition, key)
        else { return }
        if replica.turn.store.damaged.insert(key) {
            counters.scrubDamaged += 1
            logger.warning(
                "a record fails verification and is to come from another replica",
                metadata: ["kv.partition": "\(partition)", "code": "\(error.code.rawValue)"])
            logger.trace("the damaged record", metadata: ["kv.key": "\(key)", "error": "\(error)"])
            // If the corruption is in the key itself, another key is missing.
            step(partition, .beginAudit(isUrgent: false))
        }
        // Peers would drop every message about a key of another partition.
        let isForeign = key.partition(of: replicas.count) != partition
        // A backend may skip a repair, as SQLite does when the page in its cache already has those bytes.
        let hasRecurred = replica.turn.store.damaged.replaced.contains(key)
        let hasPeers = replica.machine.state.membership.everyone.count > 1
        step(partition, (isForeign || hasRecurred) && hasPeers ? .corrupt : .damaged(key))
    }

    /// When the overlay holds a newer record, or the key is gone, the damage no longer matters.
    private func isDamagedNow(_ partition: PartitionID, _ key: Key) -> Bool {
        do {
            _ = try storage.read(partition, key)
            return false
        } catch {
            return error.code != .poisoned && error.code != .closed
        }
    }

    /// Has the replica compare its records with its digest, which it can do during writes.
    func audit(_ partition: PartitionID, isUrgent: Bool) {
        guard let machine = replicas[Int(partition.rawValue)]?.machine, machine.isMember else { return }
        step(partition, .beginAudit(isUrgent: isUrgent && !machine.isQuarantined && machine.auditWork != .urgent))
    }

    func continueAudits() {
        guard !audits.isIdle, storage.failure == nil else { return }
        var scheduler = audits
        scheduler.run(isCalm: isCalm) { partition in
            guard let replica = replicas[Int(partition.rawValue)] else { return .none }
            run(replica, .continueAudit)
            return replica.machine.auditWork
        }
        audits = scheduler
    }

    /// Publishes the beginning and the end of a quarantine.
    func noteQuarantine(of replica: Replica) {
        let partition = replica.turn.store.partition
        if let error = replica.turn.store.failure.take() {
            logger.error("failed to read a replica", metadata: ["kv.partition": "\(partition)", "error": "\(error)"])
        }
        if !replica.machine.isQuarantined {
            guard quarantined.remove(partition) != nil else { return }
            logger.notice("quarantine ended", metadata: ["kv.partition": "\(partition)"])
        } else if quarantined.insert(partition).inserted {
            quarantines += 1
            counters.scrubInconsistent += 1
            logger.error(
                "replica quarantined: its records differ from its digest", metadata: ["kv.partition": "\(partition)"])
            onMoveProgress()
        }
    }

    func foundUnreadable(_ partition: PartitionID, _ error: StorageError) {
        logger.error(
            "failed to scan a partition: if this persists, replace the disk and start the node with an empty data directory",
            metadata: ["kv.partition": "\(partition)", "error": "\(error)"])
    }

    func finishedScrub(_ pass: ScrubPass) {
        lastScrub = pass
        let isClean = pass.damaged == 0 && pass.unreadable == 0
        logger.log(
            level: isClean ? .info : .notice, "the scrub has read everything",
            metadata: [
                "records": "\(pass.records)", "bytes": "\(pass.bytes)", "damaged": "\(pass.damaged)",
                "unreadable": "\(pass.unreadable)", "milliseconds": "\(pass.milliseconds)",
            ])
    }
}
