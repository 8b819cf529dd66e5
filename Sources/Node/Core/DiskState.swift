import KVProtocols
import KVReplication
import KVStorage

/// Which peers have no room for values, by what they say of themselves.
///
/// A leader whose own disk has room must know it: a value that is proposed but that too few members can store has no
/// outcome, and its key can't be read until they can.
struct FullPeers {
    /// A node repeats its notice every so many milliseconds, because a busy link may drop one.
    static let repeatEvery: UInt64 = 250
    /// A notice counts for this many milliseconds.
    private static let validFor: UInt64 = 1_000

    private var heardAt: [NodeID: UInt64] = [:]
    /// When this node last told its peers that it is full itself.
    var toldAt: UInt64?

    mutating func heard(_ node: NodeID, now: UInt64) { heardAt[node] = now }

    /// Also forgets whose notice has expired. O(1) while no peer is full.
    mutating func current(now: UInt64) -> Set<NodeID> {
        guard !heardAt.isEmpty else { return [] }
        heardAt = heardAt.filter { now < $0.value + Self.validFor }
        return Set(heardAt.keys)
    }
}

extension Register {
    /// Whether any listed transaction writes more than tombstones.
    var holdsValues: Bool { entries.contains { $0.writes.contains { !$0.record.isTombstone } } }
}

extension NodeCore {
    /// Nothing can be stored at the moment: other members should lead.
    var refusesWrites: Bool {
        storage.isDamaged || storage.degradation?.code == .full || storage.degradation?.code == .readOnly
    }

    /// Tells the machines when the disk fills up or has room again, and the peers as long as it is full; called every
    /// turn.
    func watchRoom() {
        let isFull = refusesWrites
        if isDiskFull != (isFull || storage.isStuck) {
            isDiskFull.toggle()
            stepAll(.disk(isFull: isDiskFull))
        }
        guard isFull else { return fullPeers.toldAt = nil }
        if let toldAt = fullPeers.toldAt, now < toldAt + FullPeers.repeatEvery { return }
        fullPeers.toldAt = now
        for peer in connected.sorted() { post(Notice.full.message, to: peer) }
    }

    /// Whether replicas with a full disk store this write. Older releases drop every transaction then, which would
    /// leave it without an outcome and its keys locked.
    func fullPeersAccept(_ operation: Operation) -> Bool {
        if case .transaction = operation, (map?.level ?? 0) < ClusterLevel.transactionLimits { return false }
        return operation.freesSpace
    }

    /// Whether full disks of other members keep a value from reaching a write quorum.
    func lacksRoom(_ partition: PartitionID) -> Bool {
        let full = fullPeers.current(now: now)
        guard !full.isEmpty, let map, let machine = replicas[Int(partition.rawValue)]?.machine else { return false }
        let membership = machine.state.membership
        let others = membership.everyone.filter { $0 == identity.node || connected.contains($0) }
        // Without the full disks there may be no quorum either: then that is the reason to give.
        return membership.isWriteQuorum(others, policy: map.unsizedPolicy)
            && !membership.isWriteQuorum(others.filter { !full.contains($0) }, policy: map.unsizedPolicy)
    }
}
