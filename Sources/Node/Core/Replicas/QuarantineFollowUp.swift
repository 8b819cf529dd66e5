import KVProtocols

/// Tracks the work that follows quarantines: checking the node's other replicas, and rebuilding the corrupt ones. The
/// node must not be reported as healthy until that work has finished.
struct QuarantineFollowUp {
    /// Two quarantines within this many milliseconds suggest that the whole backend is affected.
    private static let windowMilliseconds: UInt64 = 3_600_000

    /// The replicas that are being checked because other replicas on this node were corrupt.
    private(set) var checking: Set<PartitionID> = []
    /// The replicas that were wiped after a quarantine, and are not complete yet.
    private(set) var rebuilding: Set<PartitionID> = []
    private var lastQuarantineAt: UInt64?
    private var isCheckDue = false

    var isIdle: Bool { !isCheckDue && checking.isEmpty && rebuilding.isEmpty }

    mutating func recordQuarantine(now: UInt64) {
        guard checking.isEmpty else { return }
        if let last = lastQuarantineAt, now < last + Self.windowMilliseconds { isCheckDue = true }
        lastQuarantineAt = now
    }

    mutating func recordQuarantineEnd(_ partition: PartitionID) { rebuilding.insert(partition) }

    /// Returns the replicas whose integrity check has to start now.
    mutating func takeChecks(of replicas: @autoclosure () -> [PartitionID]) -> [PartitionID] {
        guard exchange(&isCheckDue, with: false) else { return [] }
        (checking, lastQuarantineAt) = (Set(replicas()), nil)
        return checking.sorted()
    }

    /// Stops tracking the checks and rebuilds that have finished. A replica is rebuilt by a partition move (a
    /// membership change), so its rebuild lasts as long as `isMoving` returns `true` for its partition.
    mutating func update(isChecking: (PartitionID) -> Bool, isMoving: (PartitionID) -> Bool) {
        (checking, rebuilding) = (checking.filter(isChecking), rebuilding.filter(isMoving))
    }
}
