import KVProtocols

/// What a restore does if the cluster has keys that the snapshot lacks, or that differ from the snapshot's.
public enum RestoreMode: String, Sendable, CaseIterable {
    /// Changes nothing, and fails. It only ever creates keys, and ends in the snapshot's state.
    case strict
    /// Keeps these keys, and creates the missing ones.
    case keep
    /// Overwrites the keys that differ, and keeps those that the snapshot lacks.
    case overwrite
    /// Overwrites the keys that differ, and deletes those that the snapshot lacks.
    case replace

    var overwrites: Bool { self == .overwrite || self == .replace }
    /// Whether a successful restore leaves exactly the snapshot's keys.
    var isExact: Bool { self == .strict || self == .replace }
}

/// The rules by which one restore decides about each key.
struct RestoreRules: Sendable {
    let mode: RestoreMode
    /// Identifies the snapshot and whether it replaces, so that a repeated restore recognizes the pause markers that
    /// its interrupted run has left in Redis databases.
    let restoreID: UInt64
    /// The lowest ballot counter that the original cluster cannot have issued for another value.
    let lowestSafeCounter: UInt64

    func isSafe(_ version: Version) -> Bool { version.ballot.counter >= lowestSafeCounter }
}
