import KVProtocols

extension HealthFinding {
    fileprivate static func ofStorage(failure: StorageError?, degradation: StorageError?) -> [HealthFinding] {
        [
            failure.map { HealthFinding(.storageFailed, "storage failed: \($0.description)") },
            degradation.map { HealthFinding(.storageDegraded, "storage is degraded: \($0.description)") },
        ].compactMap { $0 }
    }
}

extension CoreReport {
    var storageReasons: [HealthFinding] {
        var reasons = HealthFinding.ofStorage(failure: failure, degradation: degradation)
        reasons += storageHealth.conditions
        if corruptRecordCount > 0 {
            let records = corruptRecordCount == 1 ? "1 corrupt record is" : "\(corruptRecordCount) corrupt records are"
            reasons.append(
                HealthFinding(
                    .recordsCorrupt,
                    "\(records) awaiting repair from another replica; if this persists, check the disk"))
        }
        return reasons + quarantineFollowUpReasons
    }

    /// The reasons for the replicas that are being checked or rebuilt after corruption was found on this node.
    private var quarantineFollowUpReasons: [HealthFinding] {
        func replicas(_ count: Int) -> String { count == 1 ? "1 replica" : "\(count) replicas" }
        var reasons: [HealthFinding] = []
        if case let count = quarantineFollowUp.checking.count, count > 0 {
            reasons.append(
                HealthFinding(
                    .replicasChecking, "checking \(replicas(count)) because others were corrupt: check the disk"))
        }
        if case let count = quarantineFollowUp.rebuilding.count, count > 0 {
            reasons.append(HealthFinding(.replicasRebuilding, "rebuilding \(replicas(count)) after corruption"))
        }
        return reasons
    }

    /// Returns the node's health. If the disk is full, the first reason also names the directories in `oldData`.
    /// - Parameter oldData: the directories to which the node has moved its previous data.
    func health(oldData: [String]?) -> Heartbeat.Health {
        let health = health
        guard failure == nil, degradation?.code == .full, let oldData, !oldData.isEmpty else { return health }
        var findings: [HealthFinding] = storageReasons
        findings[0].message +=
            ". The node's previous data in \(oldData.joined(separator: ", ")) takes space that a rebuild may need: "
            + "move it to another disk, or delete it after you have verified that no data is missing"
        return Heartbeat.Health(ok: health.ok, findings: findings)
    }

    var health: Heartbeat.Health {
        let isWorking = Heartbeat.Health(failure: failure, degradation: degradation).ok
        return Heartbeat.Health(
            ok: isWorking && storageHealth.blockedMilliseconds == nil, findings: storageReasons)
    }
}

extension Heartbeat.Health {
    /// Derives the health from the storage's errors. A node with a full or read-only disk is still reported as `ok`: no
    /// data is lost, other nodes take over leadership, and re-replicating could fill disks that are also nearly full.
    /// The same applies while another process locks the backend.
    init(failure: StorageError?, degradation: StorageError?) {
        let isTolerable = [nil, .full, .readOnly, .inUse].contains(degradation?.code)
        self.init(
            ok: failure == nil && isTolerable,
            findings: HealthFinding.ofStorage(failure: failure, degradation: degradation))
    }
}
