/// A partial failure of a running node, in `GET /health` and `GET /readyz`.
package struct ConditionDocument: Codable, Hashable, Sendable {
    /// The kind of condition. Codes are stable across releases, but later releases may add codes.
    package var code: String
    package var node: String
    package var message: String
    /// How long a stall has lasted; absent for other conditions.
    package var durationMs: UInt64?

    package init(code: String, node: String, message: String, durationMs: UInt64?) {
        self.code = code
        self.node = node
        self.message = message
        self.durationMs = durationMs
    }

    private enum CodingKeys: String, CodingKey {
        case code, node, message
        case durationMs = "duration_ms"
    }
}
