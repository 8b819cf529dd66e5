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
        return AuditRecord(
            id: truncate(id), timeMs: timeMs, action: truncate(action), target: truncate(target),
            token: token.map(truncate),
            client: truncate(client), via: via.map(truncate), outcome: truncate(outcome))
    }
}
