/// Records an administrative or destructive action, and who performed it. It never contains a stored value or a secret.
package struct AuditRecord: Hashable, Sendable, Codable {
    /// The maximum length of each text field, in Unicode scalars.
    package static let maximumLength = 200
    /// The maximum number of records in one heartbeat.
    package static let batchSize = 32

    /// A random ID that appears in both the cluster event and the log line for this record. It also detects duplicate
    /// deliveries.
    package var id: String
    /// When the action finished, in milliseconds since 1970. The cluster event that stores this record may have a later
    /// time.
    package var timeMs: UInt64
    /// The action's name, such as `token.add`.
    package var action: String
    /// The action's parameters, as text from the client. Empty if there are none.
    package var target: String
    /// The name of the client's access token; `nil` in a cluster without security.
    package var token: String?
    /// The client's `host:port`.
    package var client: String
    /// The `host:port` of the process that forwarded the request.
    package var via: String?
    /// The raw value of an `Outcome`. It is a string because a later release may add outcomes.
    package var outcome: String
    /// What the start or end of a snapshot restore applies to.
    package var restore: Restore?

    package struct Restore: Hashable, Sendable, Codable {
        /// The key prefix; empty for all keys. Only its first `maximumLength` scalars are recorded.
        package var prefix: String
        /// The label of the partitions; `nil` for all of them.
        package var partitions: String?
        /// Whether the cluster has rejected some of the keys.
        package var rejected: Bool

        package init(prefix: String, partitions: String?, rejected: Bool) {
            func limited(_ text: String) -> String {
                String(String.UnicodeScalarView(text.unicodeScalars.prefix(AuditRecord.maximumLength)))
            }
            self.prefix = limited(prefix)
            self.partitions = partitions.map(limited)
            self.rejected = rejected
        }
    }

    package enum Outcome: String, Sendable {
        case ok, started, failed
        /// A restore stopped before it had processed all keys.
        case interrupted
        /// The action failed, but may have taken effect.
        case unknown
    }

    /// Whether applications and scripts may perform the action arbitrarily often. The audit records of routine actions
    /// never evict those of other actions.
    package static func isRoutine(_ action: String) -> Bool {
        ["keys.delete_prefix", "redis.flushall", "redis.flushdb"].contains(action) || action.hasPrefix("snapshot.")
    }

    package init(
        id: String, timeMs: UInt64, action: String, target: String, token: String?, client: String, via: String?,
        outcome: String
    ) {
        self.id = id
        self.timeMs = timeMs
        self.action = action
        self.target = target
        self.token = token
        self.client = client
        self.via = via
        self.outcome = outcome
    }

    /// The record with its text fields truncated to `maximumLength`.
    package var truncated: AuditRecord {
        func truncate(_ text: String) -> String {
            guard text.unicodeScalars.count > Self.maximumLength else { return text }
            return String(String.UnicodeScalarView(text.unicodeScalars.prefix(Self.maximumLength - 1))) + "…"
        }
        var record = AuditRecord(
            id: truncate(id), timeMs: timeMs, action: truncate(action), target: truncate(target),
            token: token.map(truncate),
            client: truncate(client), via: via.map(truncate), outcome: truncate(outcome))
        record.restore = restore.map { Restore(prefix: $0.prefix, partitions: $0.partitions, rejected: $0.rejected) }
        return record
    }
}
