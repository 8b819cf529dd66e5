package import KVProtocols

/// One operation of a session's request. A *receipt* is a string from the server that identifies the session's last
/// write of the key.
package struct SessionStep: Hashable, Sendable {
    package enum Action: Hashable, Sendable {
        /// Applies only if the key has this version, or is absent for `nil`. A delayed put therefore cannot replace a
        /// later one.
        case put([UInt8], ifVersion: Version? = nil)
        case renew(receipt: String)
        case delete(receipt: String)
    }

    package enum Result: Hashable, Sendable {
        /// The put or renewal succeeded.
        case held(receipt: String, version: Version? = nil)
        /// The put was not applied, because the key has this version, or is absent.
        case conflict(Version?)
        case deleted
        /// The key expired, or another writer deleted it.
        case gone
        /// Another writer replaced the key.
        case replaced
        /// Nothing was written, because the request's receipt is outdated. The key appears to have been renewed with
        /// that receipt already, as after a renewal whose response was lost. The associated `receipt` identifies that
        /// renewal's write.
        case outdated(receipt: String)
        case failed(StoreError)
    }

    package let key: Key
    package let action: Action

    var isRenewal: Bool { if case .renew = action { true } else { false } }
}
