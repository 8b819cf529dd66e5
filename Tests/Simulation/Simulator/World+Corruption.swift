import KVPlacement
import KVProtocols
import KVReplication

/// A backend that returns wrong results without an error, and the rebuild of its replica.
extension World {
    func isIntact(_ id: NodeID) -> Bool { !node(id).turn.store.hasCorruptRecord && !node(id).turn.store.isCorrupt }

    /// Whether every committed write is on two disks.
    var hasRedundancy: Bool { published.members.count > 1 && published.previous?.count != 1 }

    /// Hides a record, or brings back an older one, even one whose tombstone was purged. Affects only one node per run.
    func falsify(_ victim: NodeID, isReverting: Bool) {
        let id = corruptNode ?? victim
        guard lostNode == nil, hasRedundancy, published.contains(id) else { return }
        let key = random.pick(profile.keys)
        let history = node(id).turn.store.history[key] ?? []
        let record = isReverting && !history.isEmpty ? random.pick(history) : nil
        guard node(id).turn.store.falsify(key, as: record) else { return }
        corruptNode = id
        note("\(id) silently returns \(record?.version.description ?? "nothing") for \(key)")
        if random.chance(0.3) { queue.schedule(.scrub(id, boot: node(id).boot), at: now + random.below(3_000_000)) }
    }

    /// A node that detects the loss at startup returns as a new member. One that does not keeps its vote.
    func loseState(_ id: NodeID) {
        guard canLose(id), node(id).turn.store.staged.isEmpty, !node(id).turn.store.disk.slots.isEmpty, isIntact(id)
        else {
            return
        }
        note("\(id) loses the state of the partition")
        var store = node(id).turn.store
        store.loseState()
        guard !store.hasLostState else { return replaceDisk(id) }
        crash(id)
        node(id).turn.store.loseState()
        queue.schedule(.restart(id), at: now + random.around(20_000))
    }

    /// The rebuild as seen by a controller that receives heartbeats from every running node.
    var rebuild: ReplicaRebuild {
        let live = published.everyone.filter { node($0).process != nil }
        let corrupt = live.filter { node($0).process?.machine.isQuarantined == true }
        return ReplicaRebuild(membership: published, corruptNodes: Set(corrupt), live: live)
    }
}
