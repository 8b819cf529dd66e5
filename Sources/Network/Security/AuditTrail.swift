package import KVProtocols
internal import KVSystem
package import Logging
internal import Synchronization

/// Logs the administrative and destructive actions of one process, and queues them for the controller's event log.
package final class AuditTrail: Sendable {
    /// The maximum number of records that wait in the queue for a controller to accept them. When the queue is full, it
    /// drops the oldest record of a routine action (`AuditRecord.isRoutine`) or, if there is none, the oldest record.
    /// The dropped record's log line remains.
    static let capacity = 1_000

    /// The metadata key of an audit record's ID. Only the log lines of audit records have this key.
    package static let idField = "kv.audit"

    /// The gap in milliseconds after which the next request of a multi-request action is treated as a new action.
    private static let maximumPageGapMilliseconds: UInt64 = 60_000

    private let queue = Mutex<[AuditRecord]>([])
    private let lastPageTimes = Mutex<[String: UInt64]>([:])

    package init() {}

    /// Creates an audit record and logs it, whatever the logger's level, because only the log keeps it permanently.
    /// - Parameters:
    ///   - token: the name of the sender's token, not the secret.
    ///   - via: the `host:port` of the process that forwarded the request.
    /// - Returns: the record, which the caller passes to the controller or to `enqueue`.
    package static func log(
        _ action: String, target: String, token: String?, client: String, via: String? = nil,
        outcome: AuditRecord.Outcome,
        to logger: Logger
    ) -> AuditRecord {
        let record = AuditRecord(
            id: String(UInt64.random(in: .min ... .max), radix: 16), timeMs: Clocks.wallMilliseconds(), action: action,
            target: target, token: token, client: client, via: via, outcome: outcome.rawValue
        ).truncated
        let fields: [String: String?] = [
            idField: record.id, "action": record.action, "target": target.isEmpty ? nil : record.target,
            "token": record.token, "client": record.client, "via": record.via, "outcome": record.outcome,
        ]
        var logger = logger
        logger.logLevel = .notice
        logger.notice("audit", metadata: fields.compactMapValues { $0.map(Logger.MetadataValue.string) })
        return record
    }

    package func enqueue(_ record: AuditRecord) {
        queue.locked { queue in
            queue.append(record)
            guard queue.count > Self.capacity else { return }
            queue.remove(at: queue.firstIndex { AuditRecord.isRoutine($0.action) } ?? 0)
        }
    }

    /// Records one request (page) of a multi-request action, such as a prefix delete.
    /// - Parameter now: the time of a monotonic clock, in milliseconds.
    /// - Returns: whether this process has recently seen another request of the same action.
    package func recordPage(of action: String, now: UInt64) -> Bool {
        lastPageTimes.locked { pages in
            // The only effect of forgetting an action is that it is audited again.
            if pages.count >= Self.capacity { pages = [:] }
            return pages.updateValue(now, forKey: action).map { now < $0 + Self.maximumPageGapMilliseconds } ?? false
        }
    }

    /// The oldest queued records, to be sent with the next heartbeat; `nil` if there are none.
    package var nextBatch: [AuditRecord]? {
        queue.locked { $0.isEmpty ? nil : Array($0.prefix(AuditRecord.batchSize)) }
    }

    package func removeDelivered(_ batch: [AuditRecord]) {
        let ids = Set(batch.map(\.id))
        queue.locked { $0.removeAll { ids.contains($0.id) } }
    }
}
