import KVDocuments
import KVProtocols

/// Turns audit records into events. It writes no log lines, because the process that performed an audited action has
/// already logged that action.
struct AuditEvents {
    let store: StateStore

    /// Adds events for the heartbeat's audit records.
    /// - Returns: the value for the reply's `audited` field: `true` if the sender may discard those records, and
    ///   otherwise `nil`.
    func record(from heartbeat: Heartbeat) -> Bool? {
        guard let records = heartbeat.audit, heartbeat.cluster == store.state.cluster else { return nil }
        return records.prefix(AuditRecord.batchSize).allSatisfy(record) ? true : nil
    }

    /// Adds an event for the audit record, unless the record is a duplicate.
    /// - Returns: `false` if this controller does not keep the cluster's event log, so that the record must be retried
    ///   later.
    func record(_ record: AuditRecord) -> Bool {
        guard store.clusterMap != nil, !store.isRetired else { return false }
        let record = record.truncated
        // A node resends its records if a reply is lost.
        let isDuplicate = store.events.eventLog.events.contains { $0.audit?.id == record.id }
        guard !isDuplicate else { return true }
        var audit = ClusterEvent.Audit(
            id: record.id,
            time: ControllerClock.iso8601Text(
                ofWallMilliseconds: Int(min(record.timeMs, CounterRange.maximumUnixSeconds * 1_000))),
            action: record.action, client: record.client, outcome: record.outcome)
        (audit.target, audit.token, audit.via) = (record.target.isEmpty ? nil : record.target, record.token, record.via)
        audit.restore = record.restore
        store.events.appendAudit(audit, Self.message(of: record))
        if let lost = store.state.lost, let event = store.events.eventLog.events.last {
            let stillLost: LostPartitions? = RestoreReport.remainingLosses(of: lost, after: event)
            if stillLost != lost { store.updateAndSaveLater { $0.lost = stillLost } }
        }
        return true
    }

    /// The event's message. Client-supplied text comes last, so that it cannot be mistaken for another part of the
    /// message.
    private static func message(of record: AuditRecord) -> String {
        let token = record.token.map { " by the token \($0)" } ?? ""
        let outcome = record.outcome == "ok" ? "" : " (outcome \(record.outcome))"
        let target = record.target.isEmpty ? "" : ": \(record.target)"
        return "Audit: \(record.action)\(token) from \(record.client)\(outcome)\(target)"
    }
}
