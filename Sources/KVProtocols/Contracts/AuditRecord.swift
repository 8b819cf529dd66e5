/// Who performed an administrative or destructive action. It never contains a value or a secret.
package struct AuditRecord: Hashable, Sendable, Codable {
    /// The limit of each text, in Unicode scalars.
    package static let maximumLength = 200
    /// The most records in one heartbeat.
    package static let batchSize = 32

    /// Random. It links the event to the log line, and identifies a record that is delivered twice.
    package var id: String
    /// When the action ended, in milliseconds since 1970. The event can be later.
    package var timeMs: UInt64
    /// Such as `token.add`.
    package var action: String
    /// The parameters, as text from the client. Empty if there are none.
    package var target: String
    /// The token's name; `nil` in a cluster without security.
    package var token: String?
    /// The client's `host:port`.
    package var client: String
    /// The `host:port` of the process that forwarded the request.
    package var via: String?
    /// An `Outcome`, as text because a later release may send others.
    package var outcome: String

    package enum Outcome: String, Sendable {
        case ok, started, failed
        /// A restore stopped before it had gone through all keys.
        case interrupted
        /// The action failed, but may have taken effect.
        case unknown
    }

    /// Whether applications and scripts may perform the action at any rate. Such records never displace others.
    package static func isRoutine(_ action: String) -> Bool {
        ["keys.delete_prefix", "redis.flushall", "redis.flushdb"].contains(action) || action.hasPrefix("snapshot.")
    }

    package init(
        id: String, timeMs: UInt64, action: String, target: String, token: String?, client: String, via: String?,
        outcome: String
    ) {
        (self.id, self.timeMs, self.action, self.target) = (id, timeMs, action, target)
        (self.token, self.client, self.via, self.outcome) = (token, client, via, outcome)
    }

    /// The record with its texts cut to `maximumLength`.
    package var truncated: AuditRecord {
        func cut(_ text: String) -> String {
            guard text.unicodeScalars.count > Self.maximumLength else { return text }
            return String(String.UnicodeScalarView(text.unicodeScalars.prefix(Self.maximumLength - 1))) + "…"
        }
        return AuditRecord(
            id: cut(id), timeMs: timeMs, action: cut(action), target: cut(target), token: token.map(cut),
            client: cut(client), via: via.map(cut), outcome: cut(outcome))
    }
}

extension ClusterLevel {
    /// The first level at which a controller can read stored events of an unknown kind after a rollback.
    package static let auditEvents = 7
}
