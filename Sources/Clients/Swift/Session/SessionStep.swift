package import KVProtocols

/// One operation of a session's request. A receipt identifies the session's last write of the key.
package struct SessionStep: Hashable, Sendable {
    package enum Action: Hashable, Sendable {
        case put([UInt8])
        case renew(receipt: String)
        case delete(receipt: String)
    }

    package enum Result: Hashable, Sendable {
        /// The put or renewal succeeded.
        case held(receipt: String)
        case deleted
        /// The key expired, or another writer deleted it.
        case gone
        /// Another writer replaced the key.
        case replaced
        /// Nothing was written, but the key looks as if an earlier renewal with the same receipt was applied. `receipt`
        /// identifies that write.
        case outdated(receipt: String)
        case failed(StoreError)
    }

    package let key: Key
    package let action: Action
}
