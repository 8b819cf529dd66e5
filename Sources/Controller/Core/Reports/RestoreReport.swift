import KVDocuments
import KVProtocols

/// Finds an unfinished restore in the audit trail. Only its client knows how a restore ends, and a killed one reports
/// nothing.
enum RestoreReport {
    /// Lets the note expire if the restore was abandoned, or its client is too old to report an end.
    private static let lifetimeMilliseconds: Int = 7 * 86_400_000

    static func notes(_ events: [ClusterEvent], wall: Int) -> [String] {
        let started: String = AuditRecord.Outcome.started.rawValue
        guard
            let position = events.lastIndex(where: {
                $0.audit?.action == "snapshot.restore" && $0.audit?.outcome == started
            }), let start = events[position].audit,
            start.time > ControllerClock.text(ofWall: wall - lifetimeMilliseconds)
        else { return [] }
        // The two records can come from different nodes, so neither their order nor their clocks alone decide.
        let hasEnded: Bool = events.enumerated().contains { index, event in
            guard let end = event.audit, end.action == "snapshot.restore_end" else { return false }
            return end.outcome != AuditRecord.Outcome.interrupted.rawValue
                && (index > position || end.time >= start.time)
        }
        guard !hasEnded else { return [] }
        return [
            "The restore that started at \(start.time.prefix(19))Z has not reported that it is complete, so keys may be "
                + "missing. If it is no longer running, repeat its kv snapshot restore command"
        ]
    }
}
