import KVProtocols
import KVReplication

/// One partition on this node: its state machine and its store.
final class LocalReplica {
    let partition: PartitionID
    private(set) var machine: PartitionMachine
    private var turn: Turn<PartitionStore>

    init(machine: PartitionMachine, store: PartitionStore) {
        partition = store.partition
        self.machine = machine
        turn = Turn(store)
    }

    var store: PartitionStore { turn.store }
    var awaitsTurnEnd: Bool { machine.awaitsTurnEnd }

    /// The ballot with which this node leads the partition, if it does. The property is not inlined, because inlining
    /// it into a comparison crashes Swift 6.3's optimizer.
    @inline(never) var leadingBallot: Ballot? { machine.leadingBallot }

    /// Steps the state machine with one input.
    /// - Parameter output: shared by all state machines, so that its arrays keep their capacity.
    func step(_ input: Input, now: UInt64, into output: inout Output) {
        output.removeAll()
        turn.now = now
        swap(&turn.output, &output)
        machine.step(input, in: &turn)
        swap(&turn.output, &output)
    }

    func changes(after version: Version?, prefix: [UInt8], limit: Int, now: UInt64) -> Changes {
        machine.changes(after: version, prefix: prefix, limit: limit, now: now, store: turn.store)
    }

    /// Starts or continues a backup scan. `newScanBytes` is the memory limit for a new scan, or `nil` if none may
    /// begin. The result includes the key of a corrupt record that blocks the scan, if any.
    func backUp(_ request: BackupRequest, newScanBytes: Int?, now: UInt64, wallTime: UInt64) -> (
        reply: BackupReply, corrupt: Key?
    ) {
        machine.backUp(request, newScanBytes: newScanBytes, now: now, wallTime: wallTime, store: turn.store)
    }

    /// Drops the backup scan that has this rank (priority).
    func dropBackup(_ rank: BackupRank) { machine.dropBackup(rank) }
    /// Sets the nodes whose disks are full.
    func update(fullNodes: [NodeID]) { machine.fullNodes = fullNodes }
    /// While `isDelayed` is set, a leader that plans to step down does not do so before its step-down deadline.
    func delayStepDown(_ isDelayed: Bool) { machine.delayStepDown(isDelayed) }

    /// Marks the key's record as corrupt. Returns whether the key was newly marked.
    func markCorrupt(_ key: Key) -> Bool { turn.store.corruptKeys.insert(key) }
    func takeStoreFailure() -> StorageError? { turn.store.failure.take() }
    func clearQuarantine() { turn.store.save(quarantine: nil) }
}
