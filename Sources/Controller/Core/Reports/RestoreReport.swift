import KVDocuments
import KVProtocols

/// Finds unfinished restores in the audit trail. Only its client knows how a restore ends, and a killed one reports
/// nothing.
enum RestoreReport {
    /// Lets the note expire if the restore was abandoned, or its client is too old to report an end.
    private static let lifetimeMilliseconds: Int = 7 * 86_400_000
    private static let maximumNotes = 4

    /// A start or an end, with the keys that its audit record names.
    private struct Report {
        /// Audit records are truncated, and that of an end has more fields before its prefix.
        private static let comparedLength = 64

        let event: ClusterEvent
        let time: String
        let prefix: [UInt8]
        let fields: [Substring]

        init?(_ event: ClusterEvent, action: String) {
            guard let audit = event.audit, audit.action == action else { return nil }
            let parts: [Substring] = " \(audit.target ?? "")".split(
                separator: " prefix=", maxSplits: 1, omittingEmptySubsequences: false)
            self.event = event
            time = audit.time
            fields = parts[0].split(separator: " ")
            prefix = Array(parts.dropFirst().joined().utf8.prefix(Self.comparedLength))
        }

        var partitions: Substring? { fields.first { $0.hasPrefix("partitions=") } }

        /// A restore that kept differing keys has failed by its exit code, but no key is missing.
        var isComplete: Bool {
            let outcomes: [String?] = [AuditRecord.Outcome.ok, .failed].map(\.rawValue)
            return outcomes.contains(event.audit?.outcome)
                && !fields.contains { $0.hasPrefix("rejected=") && $0 != "rejected=0" }
        }

        /// The two records can come from different nodes, so neither their order nor their clocks alone decide.
        func covers(_ start: Report) -> Bool {
            start.prefix.starts(with: prefix) && [nil, start.partitions].contains(partitions)
                && (event.id > start.event.id || time >= start.time)
        }
    }

    /// The starts of the restores that no complete restore has covered since. The widest come first.
    static func unfinished(in events: [ClusterEvent]) -> [ClusterEvent] { open(in: events).map(\.event) }

    static func unrestored(_ lost: LostPartitions?, wall: Int) -> [Int] {
        lost.flatMap { wall < $0.wall + lifetimeMilliseconds ? $0.numbers : nil } ?? []
    }

    /// Whether the event is the end of a complete restore of all keys in these partitions.
    static func restores(_ lost: LostPartitions, _ event: ClusterEvent) -> Bool {
        guard let end = Report(event, action: "snapshot.restore_end"), end.isComplete, end.prefix.isEmpty else {
            return false
        }
        return [nil, "partitions=\(Wording.label(ofPartitions: lost.numbers))"].contains(end.partitions)
    }

    static func notes(_ events: [ClusterEvent], wall: Int) -> [String] {
        let oldest: String = ControllerClock.text(ofWall: wall - lifetimeMilliseconds)
        return open(in: events.filter { $0.audit?.time ?? "" > oldest }).map { start in
            let keys: String = start.event.audit?.target.map { " (\($0))" } ?? ""
            return "The restore that started at \(start.time.prefix(19))Z has not reported that it is complete, so "
                + "keys may be missing. If it is no longer running, repeat its kv snapshot restore command\(keys)"
        }
    }

    private static func open(in events: [ClusterEvent]) -> [Report] {
        let ends: [Report] = events.compactMap { Report($0, action: "snapshot.restore_end") }.filter(\.isComplete)
        var open: [Report] = []
        for event in events.reversed() where event.audit?.outcome == AuditRecord.Outcome.started.rawValue {
            guard let start = Report(event, action: "snapshot.restore"), !ends.contains(where: { $0.covers(start) }),
                !open.contains(where: { $0.prefix == start.prefix && $0.partitions == start.partitions })
            else { continue }
            open.append(start)
        }
        return Array(open.sorted { $0.prefix.count < $1.prefix.count }.prefix(maximumNotes))
    }
}
