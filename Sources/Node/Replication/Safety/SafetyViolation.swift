/// A broken invariant of the protocol, found by a check that release builds keep. Only a bug, a miscompilation or
/// faulty memory can cause one. A check never depends on what a client or a peer claims.
package enum SafetyViolation: String, Sendable {
    case stateDecreased = "the promised ballot, the membership epoch or the purge epoch decreased"
    case stateNotSaved = "a new ballot or epoch was not saved"
    case voteBeforeSync = "a vote did not wait for the disk"
    case promiseBeforeSync = "a promise was announced before it was durable"
    case voteOutsideFences = "a vote has a ballot or an epoch that this replica does not accept"
    case electedWithoutQuorum = "a leader was elected without the promises of a quorum, or with a used ballot"
    case leaderSuperseded = "a leader continued under another ballot or membership"
    case versionReused = "a leader proposed a version out of order, or under another ballot"
    case committedWithoutQuorum = "a write was committed without a write quorum"
    case confirmedWithoutQuorum = "a leader was confirmed without a read quorum"
    case readUnconfirmed = "a read was answered before its leader was confirmed"
}
