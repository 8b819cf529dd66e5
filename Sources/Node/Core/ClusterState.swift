import Foundation
import KVProtocols
import Logging
import KVReplication
import KVStorage

/// This node's identity and its cluster's map: learned from the controller, stored with the data.
extension NodeCore {
    static let identityName = "identity"

    /// How long to wait for a first connection to a peer. A link that never existed can't break, so without this
    /// timeout a leader would count on a peer that died before this node started, and propose writes that can't be
    /// chosen.
    private static let meetingMilliseconds: UInt64 = 1_000

    var unconnectedPeers: [NodeID] {
        (map?.nodes ?? []).map(\.id).filter { $0 != identity.node && !connected.contains($0) }
    }

    func giveUpUnmetPeers() {
        unmetDeadline = nil
        for peer in unconnectedPeers { stepAll(.peerLost(peer)) }
    }

    /// Creates the machine of every partition that this node is or was a member of.
    func restoreReplicas() {
        unmetDeadline = now + Self.meetingMilliseconds
        for index in 0..<settings.partitions {
            let partition = PartitionID(UInt16(index))
            if storage.state(of: partition) != .empty { _ = replica(partition) }
        }
        for partition in storage.changedPartitions { step(partition, .corrupt) }
        if let map { install(map) }
    }

    func adopt(_ map: ClusterMap) {
        guard map.cluster == identity.cluster, map.partitions.count == settings.partitions else {
            logger.error("a cluster map of another cluster or shape was ignored")
            return
        }
        guard map.epoch > self.map?.epoch ?? 0, map.epoch >= fence.epoch, mayStore(level: map.level) else { return }
        do {
            try storage.saveMap(map)
        } catch {
            logger.error("the cluster map can't be kept", metadata: ["error": "\(error)"])
        }
        self.map = map
        takeIncarnation(from: map)
        countByMap()
        install(map)
    }

    /// Whether the folder may store what this level added. Once it may, older programs refuse the folder.
    func mayStore(level: Int) -> Bool {
        guard level > storage.level else { return true }
        do {
            try storage.raise(to: level)
            return true
        } catch {
            logger.error("the data folder can't be marked for the cluster's level", metadata: ["error": "\(error)"])
            return false
        }
    }

    /// Quorum sizes come from the cluster map, never from this node's own file: a leader that counted differently could
    /// take a write for chosen that is not.
    private func countByMap() {
        guard let policy = map?.unsizedPolicy else { return }
        stepAll(.policy(policy))
    }

    private func install(_ map: ClusterMap) {
        for replica in replicas { replica?.machine.verifiesReads = verifiesReads }
        unmetDeadline = now + Self.meetingMilliseconds
        for (index, membership) in map.partitions.enumerated() {
            let partition = PartitionID(UInt16(index))
            guard replicas[index] != nil || membership.contains(identity.node) else { continue }
            step(partition, .membership(membership))
        }
    }

    /// Takes the identity that the controller gave: a new member that starts empty. Records and promises under another
    /// identity are wiped, as no quorum counts on them any more.
    func adopt(_ given: NodeIdentity) {
        guard given != identity else { return }
        let isAnother = given.node != identity.node || given.cluster != identity.cluster
        if isAnother { stepAll(.resign) }
        // The new identity is saved before anything is wiped: after a crash in between, a node that has forgotten its
        // promises must not have the old number. A new number with old partitions is no member of them, and wipes each
        // one when it joins.
        identity = given
        saveIdentity()
        if isAnother {
            for index in 0..<settings.partitions {
                let partition = PartitionID(UInt16(index))
                if quarantined.remove(partition) != nil { replicas[index]?.turn.store.save(quarantine: nil) }
                replicas[index] = nil
                guard storage.state(of: partition) != .empty || storage.digest(of: partition) != PartitionDigest()
                else { continue }
                storage.wipe(partition, keeping: .empty)
            }
            held.removeAll()
            heldHead = 0
            loopback.removeAll()
            map = nil
            storage.forgetMap()
        }
        storage.commit()
        logger.notice(
            "this node has a new identity", metadata: ["kv.node": "\(given.node)", "kv.name": "\(given.name)"])
    }

    func saveIdentity() {
        do {
            storage.saveNode(Self.identityName, try Array(JSONEncoder().encode(identity)))
        } catch {
            logger.error("the identity can't be kept", metadata: ["error": "\(error)"])
        }
    }

    func report() -> CoreReport {
        var leading: [Heartbeat.Leading] = []
        var members = 0
        var leaderless = 0
        var damaged = 0
        var replacedDamaged: UInt64 = 0
        var leaders = [NodeID?](repeating: nil, count: replicas.count)
        for (index, replica) in replicas.enumerated() {
            let partition = PartitionID(UInt16(index))
            leaders[index] = leader(of: partition)
            damaged += max(replica?.turn.store.damaged.keys.count ?? 0, replica?.machine.damagedCount ?? 0)
            replacedDamaged += replica?.turn.store.replacedDamaged ?? 0
            guard let machine = replica?.machine, machine.isMember else { continue }
            members += 1
            if machine.leader == nil { leaderless += 1 }
            if let ballot = machine.leadingBallot {
                leading.append(
                    Heartbeat.Leading(
                        partition: partition, ballot: ballot, epoch: machine.state.membership.epoch,
                        synced: machine.isSynced, lagging: machine.lagging))
            }
        }
        var statistics: StorageStatistics?
        if storage.failure == nil {
            do {
                statistics = try storage.statistics()
                lacksFigures = false
            } catch {
                // Every heartbeat asks for the figures, so the failure is logged once per spell.
                if !lacksFigures {
                    logger.warning("the storage gives no figures", metadata: ["error": "\(error)"])
                }
                lacksFigures = true
            }
        }
        addProgress(to: &leading, statistics: statistics, partitions: members)
        return CoreReport(
            identity: identity, map: map, fence: fence.epoch, durable: storage.durable, failure: storage.failure,
            degradation: storage.degradationBesidesHang, refusal: refusal, statistics: statistics,
            overlayBytes: storage.overlayBytes, damaged: damaged, replacedDamaged: replacedDamaged,
            lastScrub: lastScrub, replicas: members, leaderless: leaderless, leading: leading,
            leaders: leaders, connected: connected.sorted(), isLeaving: isLeaving,
            operations: operations.all.count, counters: counters, traffic: traffic, storageHealth: storageHealth)
    }

    private var storageHealth: StorageHealth {
        StorageHealth(
            syncMilliseconds: max(journalWatch.stalledMilliseconds, diskProbe?.pendingMilliseconds ?? 0),
            flushMilliseconds: storage.flushStallMilliseconds, isBufferFull: storage.isOverLimit,
            corruption: CorruptionReport(
                quarantined: quarantined, quarantines: quarantines,
                mismatches: replicas.reduce(0) { $0 + ($1?.machine.mismatches ?? 0) }),
            isRebuilding: quarantined.contains { leader(of: $0).map(connected.contains) == true })
    }

    /// Adds the progress of each partition whose keys are being compared and copied.
    private func addProgress(to leading: inout [Heartbeat.Leading], statistics: StorageStatistics?, partitions: Int) {
        for index in leading.indices {
            guard let replica = replicas[Int(leading[index].partition.rawValue)], let walk = replica.machine.walk else {
                continue
            }
            leading[index].progress = Heartbeat.Progress(
                passed: replica.turn.store.walkCount.keys(behind: walk), walk: walk,
                nodeKeys: statistics?.backend.keys ?? 0, nodeBytes: statistics?.backend.bytesOnDisk ?? 0,
                partitions: partitions)
        }
    }
}
