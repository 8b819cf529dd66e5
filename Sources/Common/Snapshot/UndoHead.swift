/// Describes the command whose replaced records a snapshot holds. A tombstone stands for a key that was absent.
package struct UndoHead: Hashable, Sendable, Codable {
    /// Identifies a value that the command wrote. It has no version, because a failover can change that.
    package struct Written: Hashable, Sendable, Codable {
        package let sha256: String
        /// In milliseconds since 1970; 0 if the value does not expire.
        package var expiresAt: UInt64
        /// Set if `expiresAt` was calculated from a TTL by the client's clock.
        package var isEstimate: Bool?
        /// If the command writes the key repeatedly, the hash of its previous value, which this write may not have
        /// replaced.
        package var earlierSHA256: String?

        package init(sha256: String, expiresAt: UInt64, isEstimate: Bool?) {
            self.sha256 = sha256
            self.expiresAt = expiresAt
            self.isEstimate = isEstimate
        }

        private enum CodingKeys: String, CodingKey {
            case sha256
            case expiresAt = "expires_at"
            case isEstimate = "estimate"
            case earlierSHA256 = "earlier_sha256"
        }
    }

    /// The command, without any value.
    package let command: String
    /// One entry for each record, in the same order; `nil` for a delete.
    package let written: [Written?]

    package init(command: String, written: [Written?]) {
        self.command = command
        self.written = written
    }
}
