/// A key that its session no longer keeps alive.
public struct LostKey: Hashable, Sendable, CustomStringConvertible {
    public enum Reason: String, Hashable, Sendable {
        /// The key expired, or another writer deleted it.
        case gone
        /// Another writer replaced the key.
        case replaced
        /// The server confirmed no put or renewal for a whole TTL, or a put had an unknown outcome. The key may exist
        /// until it expires.
        case unconfirmed
    }

    public let key: String
    public let reason: Reason
    /// If `reason` is `unconfirmed`, the last error that a request for the key returned, if any.
    public let cause: StoreError?

    public var description: String {
        switch reason {
        case .gone: "\(key) expired or was deleted"
        case .replaced: "\(key) was replaced by another writer"
        case .unconfirmed: "\(key) was not confirmed in time" + (cause.map { " (\($0.message))" } ?? "")
        }
    }
}
