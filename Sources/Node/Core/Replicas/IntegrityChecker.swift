import KVProtocols
import KVReplication
import KVStorage
import Logging

/// Acts on corruption that the scrub or a listing finds, runs the replicas' integrity checks, and tracks quarantines.
final class IntegrityChecker {
    private let context: CoreContext
    private let replicas: Replicas
    private var scheduler: IntegrityScheduler
    /// Corrupt replicas that have not been rebuilt from peers.
    private(set) var quarantined: Set<PartitionID> = []
    /// How many times a replica has been quarantined since the process started.
    private(set) var quarantineCount: UInt64 = 0
    private(set) var corruptRecordCount: UInt64 = 0
    private(set) var lastScrub: ScrubPass?
    private(set) var followUp = QuarantineFollowUp()

    init(context: CoreContext, replicas: Replicas) {
        self.context = context
        self.replicas = replicas
        scheduler = IntegrityScheduler(clock: context.clock)
    }

    /// Handles a record in the backend that failed verification. If this node would still serve the record, its version
    /// is treated as unknown from now on. If this node is a follower, the leader notices the unknown version when it
    /// compares digests. If this node is the leader, it queries its followers for the record immediately.
    /// - Parameter wasFoundInThisTurn: whether the error occurred in this turn, so that the record cannot have been
    ///   replaced since.
    func handleCorruptRecord(
        _ partition: PartitionID, _ key: Key, _ error: StorageError, wasFoundInThisTurn: Bool = false
    ) {
        guard let replica = replicas[partition], replica.machine.isMember,
            wasFoundInThisTurn || isCorruptNow(partition, key)
        else { return }
        if replica.markCorrupt(key) {
            corruptRecordCount += 1
            context.logger.warning(
                "corrupt record found: it will be repaired from another replica",
                metadata: [
                    "kv.partition": "\(partition)", "code": "\(error.code.rawValue)",
                    ReasonCode.logField: "\(ReasonCode.recordsCorrupt)",
                ])
            context.logger.trace("corrupt record", metadata: ["kv.key": "\(key)", "error": "\(error)"])
            // Check the whole replica too: if the key's bytes are corrupt, the record's real key is now missing.
            replicas.step(partition, .beginIntegrityCheck(isUrgent: false))
        }
        // A key of another partition cannot be repaired individually, because peers drop every message about it.
        let isForeign = key.partition(of: context.settings.partitions) != partition
        // A repaired record can be found corrupt again, because a backend may skip the repair's write. SQLite does so
        // when the page in its cache already has those bytes.
        let hasRecurred = replica.store.corruptKeys.replaced.contains(key)
        let hasPeers = replica.machine.state.membership.everyone.count > 1
        replicas.step(partition, (isForeign || hasRecurred) && hasPeers ? .corrupt : .corruptRecord(key))
    }

    /// Whether reading the key still fails. If there is a newer unflushed write, or the key is gone, the corruption no
    /// longer matters.
    private func isCorruptNow(_ partition: PartitionID, _ key: Key) -> Bool {
        do {
            _ = try context.storage.read(partition, key)
            return false
        } catch {
            return error.code != .poisoned && error.code != .closed && !error.isTemporary
        }
    }

    /// Handles a key that the scrub's scan returned but a lookup did not find. Repeats the scan and the lookup on the
    /// core, where no purge can run between them, and quarantines the replica if they still disagree.
    func handleFailedLookup(_ key: Key, foundBy request: ScanRequest) {
        let (partition, storage) = (request.partition, context.storage)
        guard let replica = replicas[partition], replica.machine.isMember, !replica.machine.isQuarantined else {
            return
        }
        do {
            guard try storage.scanStep(request).entries.contains(where: { $0.key == key }),
                try storage.read(partition, key) == nil
            else { return }
            replicas.step(partition, .corrupt)
        } catch {
            context.logger.error("scan failed", metadata: ["kv.partition": "\(partition)", "error": "\(error)"])
        }
    }

    func recordScrubPass(_ pass: ScrubPass) {
        lastScrub = pass
        context.logger.log(
            level: pass.corrupt == 0 && pass.unreadable == 0 ? .debug : .notice, "scrub finished",
            metadata: [
                "records": "\(pass.records)", "bytes": "\(pass.bytes)", "damaged": "\(pass.corrupt)",
                "unreadable": "\(pass.unreadable)", "milliseconds": "\(pass.milliseconds)",
            ])
    }

    // MARK: Integrity checks

    /// Makes the replica compare its records with its digest, which it can do while writes continue.
    func checkIntegrity(_ partition: PartitionID, isUrgent: Bool) {
        guard let replica = replicas[partition], replica.machine.isMember else { return }
        let shouldRestart = isUrgent && !replica.machine.isQuarantined && replica.machine.integrityWork != .urgent
        replicas.step(partition, .beginIntegrityCheck(isUrgent: shouldRestart))
    }

    func planChecks() {
        if !followUp.isIdle { followUpOnQuarantines() }
        scheduler.plan(replicas.all.lazy.map { ($0.partition, $0.machine.integrityWork) })
    }

    func advance(hasNoClientLoad: Bool) {
        guard !scheduler.isIdle, context.storage.failure == nil else { return }
        scheduler.run(hasNoClientLoad: hasNoClientLoad) { [replicas] partition in
            guard let replica = replicas[partition] else { return (.none, []) }
            let fetches = replicas.checkIntegrity(replica)
            return (replica.machine.integrityWork, fetches)
        }
    }

    var isIdle: Bool { scheduler.isIdle }

    // MARK: Quarantines

    /// Logs the start and the end of a quarantine. Returns whether a quarantine has just started.
    func updateQuarantine(of replica: LocalReplica) -> Bool {
        let (partition, logger) = (replica.partition, context.logger)
        if let error = replica.takeStoreFailure() {
            logger.error("failed to read a replica", metadata: ["kv.partition": "\(partition)", "error": "\(error)"])
        }
        guard replica.machine.isQuarantined else {
            if quarantined.remove(partition) != nil {
                followUp.recordQuarantineEnd(partition)
                logger.notice("quarantine ended", metadata: ["kv.partition": "\(partition)"])
            }
            return false
        }
        guard quarantined.insert(partition).inserted else { return false }
        quarantineCount += 1
        followUp.recordQuarantine(now: context.now)
        logger.error(
            "replica quarantined: its records differ from its digest",
            metadata: ["kv.partition": "\(partition)", ReasonCode.logField: "\(ReasonCode.replicaQuarantined)"])
        return true
    }

    /// Starts and tracks the checks of this node's other replicas after repeated quarantines. The scrub would take
    /// hours to find the other corrupt replicas of a large node.
    private func followUpOnQuarantines() {
        let trusted = replicas.all.lazy.filter { $0.machine.isMember && !$0.machine.isQuarantined }
        for partition in followUp.takeChecks(of: trusted.map(\.partition)) {
            checkIntegrity(partition, isUrgent: true)
        }
        followUp.update { [replicas] partition in
            replicas[partition].map { !$0.machine.isQuarantined && $0.machine.integrityWork != .none } == true
        } isMoving: { [replicas] partition in
            replicas[partition].map { $0.machine.isMember && $0.machine.state.membership.isJoint } == true
        }
    }

    func resetQuarantines() { (quarantined, followUp) = ([], QuarantineFollowUp()) }
}
