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

    func changes(after version: Version?, prefix: [UInt8], includesValues: Bool, limit: Int, now: UInt64) -> Changes {
        machine.changes(
            after: version, prefix: prefix, includesValues: includesValues, limit: limit, now: now, store: turn.store)
    }

    /// Starts or continues a backup scan. `newScanBytes` is the memory limit for a new scan, or `nil` if none may
    /// begin. The result includes the key of a corrupt record that blocks the scan, if any.
    func backUp(_ request: BackupRequest, newScanBytes: Int?, now: UInt64, wallTime: UInt64) -> (
        reply: BackupReply, corrupt: Key?
    ) {
        machine.backUp(request, newScanBytes: newScanBytes, now: now, wallTime: wallTime, store: turn.store)
    }

    var backupNeedsOldValues: Bool { machine.backupNeedsOldValues }
    var mayBeginHold: Bool { machine.mayBeginHold }
    var hasHeldCommits: Bool { machine.hasHeldCommits }
    var withheldWrites: [Key: Record] { machine.withheldWrites }
    func beginHold(_ id: UInt64, _ range: HeldRange, until limit: UInt64) -> PartitionCut? {
        machine.beginHold(id, range, until: limit)
    }
    func endHold(_ id: UInt64) -> PartitionMachine.HoldEnd { machine.endHold(id) }
    func confirms(_ cut: PartitionCut) -> Bool { machine.confirms(cut, isStateDurable: turn.store.isStateDurable) }

    func confirmRead(of key: Key, to leader: NodeID) -> ReadConfirmation? {
        machine.confirmRead(of: key, to: leader, store: turn.store)
    }
    func read(_ key: Key, confirmedBy node: NodeID, _ confirmation: ReadConfirmation, at time: UInt64) -> Outcome? {
        machine.read(key, confirmedBy: node, confirmation, wallMilliseconds: time, store: turn.store)
    }

    var verifiesScans: Bool { machine.verifiesScans }
    func isFollowerInSync(_ node: NodeID) -> Bool { machine.isFollowerInSync(node) }
    var storeChangeCount: UInt64 { machine.storeChangeCount }
    func storeChanges(since count: UInt64) -> [PartitionMachine.StoreChange]? { machine.storeChanges(since: count) }

    /// See `PartitionMachine.attestedPage`.
    func attestedPage(after: Key?, prefix: [UInt8], keyCount: Int) -> WalkPage? {
        machine.attestedPage(after: after, prefix: prefix, keyCount: keyCount, store: turn.store)
    }

    /// Drops the backup scan that has this rank (priority).
    func dropBackup(_ rank: BackupRank) { machine.dropBackup(rank) }
    func controlBackup(_ id: BackupID, _ control: BackupControl) { machine.controlBackup(id, control) }
    func cutBackup(_ id: BackupID) -> Bool { machine.cutBackup(id) }
    /// Sets the nodes whose disks are full.
    func update(fullNodes: [NodeID]) { machine.fullNodes = fullNodes }
    /// While `isDelayed` is set, a leader that plans to step down does not do so before its step-down deadline.
    func delayStepDown(_ isDelayed: Bool) { machine.delayStepDown(isDelayed) }

    /// Marks the key's record as corrupt. Returns whether the key was newly marked.
    func markCorrupt(_ key: Key) -> Bool { turn.store.corruptKeys.insert(key) }
    func takeStoreFailure() -> StorageError? { turn.store.failure.take() }
    func clearQuarantine() { turn.store.save(quarantine: nil) }
}
