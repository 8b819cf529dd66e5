import KVDocuments
import KVEssentials
import KVProtocols

/// Finds unfinished snapshot restores in the audit trail. Only the client that runs a restore knows its outcome, and a
/// killed client reports nothing.
enum RestoreReport {
    /// How long an unfinished restore or a lost partition is reported. The note must expire, because the restore may
    /// have been abandoned, or its client may run a release that does not report the end of a restore.
    private static let lifetimeMilliseconds: Int = 7 * 86_400_000
    private static let maximumNotes = 4

    /// The audit record of the start or end of a restore, with the key prefix and the partitions that it applies to.
    private struct RestoreRecord {
        let event: ClusterEvent
        let time: String
        let prefix: [UInt8]
        /// The label of the restored partitions (see `Wording.label(ofPartitions:)`); `nil` means all partitions.
        let partitions: Substring?
        private let hasRejectedKeys: Bool

        init?(_ event: ClusterEvent, action: String) {
            guard let audit = event.audit, audit.action == action else { return nil }
            let restore: AuditRecord.Restore = audit.restore ?? AuditRecord.Restore(oldTarget: audit.target ?? "")
            self.event = event
            time = audit.time
            prefix = Array(restore.prefix.utf8)
            partitions = restore.partitions?[...]
            hasRejectedKeys = restore.rejected
        }

        /// Whether this restore includes all partitions in `label`. The label of a long list is abbreviated with a
        /// checksum, so it matches only an identical label.
        func includes(partitions label: Substring?) -> Bool {
            guard let partitions, partitions != label else { return true }
            guard let restoredRanges = Wording.parseRanges(in: partitions),
                let requiredRanges = label.flatMap(Wording.parseRanges(in:))
            else {
                return false
            }
            return requiredRanges.allSatisfy { other in restoredRanges.contains { other.clamped(to: $0) == other } }
        }

        /// Whether the restore left no key missing. The outcome may still be `.failed`: a restore exits with a failure
        /// if it kept existing keys whose values differ from the snapshot's.
        var isComplete: Bool {
            let outcomes: [String?] = [AuditRecord.Outcome.ok, .failed].map(\.rawValue)
            return outcomes.contains(event.audit?.outcome) && !hasRejectedKeys
        }

        /// Whether this end record completes the restore that began with `start`. The two records can come from
        /// different nodes, so neither their order in the log nor their timestamps alone are conclusive. It suffices
        /// that the end record is the later one by either measure.
        func covers(_ start: RestoreRecord) -> Bool {
            start.prefix.starts(with: prefix) && includes(partitions: start.partitions)
                && (event.id > start.event.id || time >= start.time)
        }
    }

    /// The start events of the restores that no later complete restore has covered, shortest prefix first.
    static func unfinished(in events: [ClusterEvent]) -> [ClusterEvent] { unfinishedStarts(in: events).map(\.event) }

    /// The partitions whose data a recovery found to be lost, and that no restore has covered yet. Empty once
    /// `lifetimeMilliseconds` have passed since that recovery.
    static func unrestoredPartitions(_ lost: LostPartitions?, wall: Int) -> [Int] {
        lost.flatMap { wall < $0.wall + lifetimeMilliseconds ? $0.numbers : nil } ?? []
    }

    /// The partitions that are still lost after the event, which may be the end of a restore.
    static func remainingLosses(of lost: LostPartitions, after event: ClusterEvent) -> LostPartitions? {
        guard let end = RestoreRecord(event, action: "snapshot.restore_end"), end.isComplete, end.prefix.isEmpty else {
            return lost
        }
        guard !end.includes(partitions: Wording.label(ofPartitions: lost.numbers)[...]) else { return nil }
        let stillLost: [Int] = lost.numbers.filter { !end.includes(partitions: "\($0)") }
        return stillLost.isEmpty ? nil : LostPartitions(numbers: stillLost, wall: lost.wall)
    }

    static func notes(_ events: [ClusterEvent], wall: Int) -> [String] {
        let oldest: String = ControllerClock.iso8601Text(ofWallMilliseconds: wall - lifetimeMilliseconds)
        return unfinishedStarts(in: events.filter { $0.audit?.time ?? "" > oldest }).map { start in
            // Every token can read these notes, so they must not contain the prefix.
            let scope: String = start.prefix.isEmpty ? "" : " (kv events --limit 1000 shows its prefix)"
            let partitions: String = start.partitions.map { " (partitions=\($0))" } ?? ""
            return "The restore that started at \(start.time.prefix(19))Z has not reported that it is complete, so "
                + "keys may be missing. If it is no longer running, repeat its kv snapshot restore command"
                + partitions + scope
        }
    }

    private static func unfinishedStarts(in events: [ClusterEvent]) -> [RestoreRecord] {
        let ends: [RestoreRecord] = events.compactMap { RestoreRecord($0, action: "snapshot.restore_end") }.filter(
            \.isComplete)
        var starts: [RestoreRecord] = []
        for event in events.reversed() where event.audit?.outcome == AuditRecord.Outcome.started.rawValue {
            guard let start = RestoreRecord(event, action: "snapshot.restore"),
                !ends.contains(where: { $0.covers(start) }),
                !starts.contains(where: { $0.prefix == start.prefix && $0.partitions == start.partitions })
            else { continue }
            starts.append(start)
        }
        return Array(starts.sorted { $0.prefix.count < $1.prefix.count }.prefix(maximumNotes))
    }
}

extension AuditRecord.Restore {
    /// Decodes a record that release 0.6.0 has sent or stored, which has these values only as the `name=value` pairs of
    /// its target.
    fileprivate init(oldTarget target: String) {
        let parts: [Substring] = " \(target)".split(
            separator: " prefix=", maxSplits: 1, omittingEmptySubsequences: false)
        func value(_ name: String) -> String? {
            parts[0].split(separator: " ").first { $0.hasPrefix(name) }.map { String($0.dropFirst(name.count)) }
        }
        // A truncated record ends with an ellipsis, which is not part of the prefix.
        let isTruncated: Bool = target.unicodeScalars.count == AuditRecord.maximumLength
        self.init(
            prefix: String(parts.dropFirst().joined().dropLast(isTruncated ? 1 : 0)), partitions: value("partitions="),
            rejected: value("rejected=") ?? "0" != "0")
    }
}
