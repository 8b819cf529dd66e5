package import KVNode
package import KVOperations
package import KVProtocols

/// One operation of a session, which is a set of keys that a client keeps alive by renewing their TTL. A renewal or
/// delete applies only if the key still holds the record that the `SessionReceipt` identifies: the one that the session
/// last wrote.
package enum SessionOperation: Sendable {
    /// The client chooses the condition before it sends the put, so that a delayed put cannot replace a later one.
    case put(Key, value: [UInt8], Condition = .none)
    case renew(Key, SessionReceipt)
    case delete(Key, SessionReceipt)

    package var key: Key {
        switch self {
        case .put(let key, _, _), .renew(let key, _), .delete(let key, _): key
        }
    }

    /// An ordinary put that stands in for this operation when permissions and limits are checked and errors are
    /// reported.
    package var standInPut: Operation {
        guard case .put(_, let value, _) = self else { return .put(key, value: [], expiresAt: 0, .none) }
        return .put(key, value: value, expiresAt: 0, .none)
    }
}

package enum SessionResult: Sendable {
    /// The put or renewal is durable, and the key has this version.
    case stored(SessionReceipt, Version)
    case deleted
    /// Nothing was written, because the client's receipt is outdated. The associated value is the receipt of the record
    /// that is stored now. If an earlier renewal took effect but its outcome was unknown to the client, this is that
    /// renewal's receipt.
    case outdated(SessionReceipt)
    /// The key is absent or another writer has replaced its value, a put's condition does not hold, or the operation
    /// was rejected or has an unknown outcome.
    case failed(OperationResult)
}
