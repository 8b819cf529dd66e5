import KVEssentials

/// What a restore changes, unless other clients write before it has finished.
package struct RestorePlan {
    /// Names the keys, the cluster and the snapshot.
    package let title: String
    package let changes: ChangeSummary
    package let tokenChanges: String?
}

extension RestoreComparison {
    func changes(in mode: RestoreMode) -> ChangeSummary {
        var summary = ChangeSummary()
        summary.add("create", missing)
        summary.add(mode.overwrites ? "overwrite" : mode == .keep ? "skip (different)" : "different", different)
        if mode.isExact { summary.add(mode == .replace ? "delete" : "not in the snapshot", extra) }
        if renewed > 0 { summary.add("new version", renewed) }
        summary.add("none", unchanged)
        return summary
    }

    /// The error of a restore without a mode; `nil` if every key of the cluster is in the snapshot, unchanged.
    /// - Parameter canMerge: whether `--keep` and `--overwrite` would be accepted.
    func mergeRejection(canMerge: Bool) -> TransferError? {
        let causes: [String] = [(different, "with another value or TTL"), (extra, "that the snapshot lacks")]
            .filter { $0.0.count > 0 }.map { "\(counted($0.0.count, "key")) \($0.1)" }
        guard !causes.isEmpty else { return nil }
        return TransferError(
            .preconditionFailed,
            "nothing was changed, because the cluster has \(causes.joined(separator: " and ")). To return to the "
                + "snapshot's state, add --replace"
                + (canMerge ? ". To merge the two states, add --keep, which keeps existing values, or --overwrite" : "")
        )
    }
}
