import KVProtocols
import KVReplication
import KVStorage
import Logging

/// The state machines of the partitions on this node.
extension NodeCore {
    /// The machine of a partition, created when it is first needed.
    func replica(_ partition: PartitionID) -> Replica? {
        let index = Int(partition.rawValue)
        guard index < replicas.count else { return nil }
        if let replica = replicas[index] { return replica }
        guard identity.node != NodeID(0) else { return nil }
        let store = PartitionStore(partition: partition, storage: storage, budget: scanBudget)
        let seed = identity.incarnation &+ UInt64(index) &* 0x9E37_79B9_7F4A_7C15 &+ identity.boot
        let machine = PartitionMachine(
            node: identity.node, policy: map?.unsizedPolicy ?? settings.policy, settings: settings.machine, seed: seed,
            now: now,
            store: store)
        let replica = Replica(machine: machine, store: store)
        replica.machine.fence = fence.epoch
        replica.machine.verifiesReads = verifiesReads
        replicas[index] = replica
        noteQuarantine(of: replica)
        if isDiskFull { step(partition, .disk(isFull: true)) }
        if !leavers.isEmpty { step(partition, .leaving(leavers)) }
        if unmetDeadline == nil {
            for peer in unconnectedPeers { step(partition, .peerLost(peer)) }
        }
        return replica
    }

    var verifiesReads: Bool { settings.verifiesReads && map?.level ?? 0 >= ClusterLevel.verification }

    func step(_ partition: PartitionID, _ input: Input) {
        guard let replica = replica(partition) else { return }
        if !traced.isEmpty { noteStored(partition, input) }
        run(replica, input)
        if !replica.isTouched {
            replica.isTouched = true
            touched.append(Int(partition.rawValue))
        }
    }

    /// Steps one machine and carries out its output.
    func run(_ replica: Replica, _ input: Input) {
        guard storage.failure == nil else { return }
        output.removeAll()
        replica.turn.now = now
        // All machines share one output, whose arrays keep their capacity.
        swap(&replica.turn.output, &output)
        replica.machine.step(input, in: &replica.turn)
        swap(&replica.turn.output, &output)
        let partition = replica.turn.store.partition
        for outgoing in output.now { dispatch(outgoing, of: partition) }
        if !traced.isEmpty { noteProposed(partition, output) }
        if !output.afterPersist.isEmpty {
            let position = storage.appended
            for outgoing in output.afterPersist {
                // With a full disk the journal may stall for hours. A peer that lacks an answer asks again; this node's
                // messages to itself are bounded by what it proposes.
                guard held.count - heldHead < Self.maximumHeld || outgoing.to == identity.node else {
                    counters.droppedWhileFull += 1
                    continue
                }
                held.append(Held(position: position, partition: partition, outgoing: outgoing))
            }
        }
        let replies = output.replies
        let changed = output.statusChanged
        if output.hasNews { watches.note(changesIn: partition) }
        for reply in replies { finish(reply.id, reply.outcome) }
        if changed { statusChanged(replica) }
    }

    func stepAll(_ input: Input) {
        for index in replicas.indices where replicas[index] != nil {
            step(PartitionID(UInt16(index)), input)
        }
    }

    private func statusChanged(_ replica: Replica) {
        let partition = replica.turn.store.partition
        leaderHints[Int(partition.rawValue)] = replica.machine.leader
        noteQuarantine(of: replica)
        if replica.machine.isLeading, replica.machine.state.membership.isJoint { onMoveProgress() }
        logger.debug(
            "partition status changed",
            metadata: [
                "kv.partition": "\(partition)", "leader": "\(replica.machine.leader?.description ?? "none")",
                "leading": "\(replica.machine.isLeading)", "synced": "\(replica.machine.isSynced)",
            ])
    }
}
