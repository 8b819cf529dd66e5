internal import KVProtocols

/// Identifies the record that a client's session last wrote to a key. The client presents the receipt to renew or
/// delete the key, so the server needs no session state.
///
/// The receipt holds the expiry and a hash of the value. The key's version would not work as a receipt: a failover can
/// change it, and a client that misses a response could not distinguish its own renewal from another writer's put.
package struct SessionReceipt: Hashable, Sendable, LosslessStringConvertible {
    /// Renewals extend the expiry by a multiple of this many milliseconds, so that a renewal can be distinguished from
    /// another writer's put.
    private static let renewalStepMilliseconds: UInt64 = 500

    /// The record's expiry time, in milliseconds since 1970.
    private(set) var expiresAt: UInt64
    private let valueHash: UInt64

    init(value: [UInt8], expiresAt: UInt64) {
        var hash = SipHash(key0: 0, key1: UInt64(value.count))
        hash.absorb(value)
        valueHash = hash.finish()
        self.expiresAt = expiresAt
    }

    package init?(_ text: String) {
        let fields: [Substring] = text.split(separator: "-", maxSplits: 1)
        guard fields.count == 2, let expiresAt = UInt64(fields[0], radix: 36), expiresAt > 0,
            let valueHash = UInt64(fields[1], radix: 36)
        else { return nil }
        self.expiresAt = expiresAt
        self.valueHash = valueHash
    }

    package var description: String { "\(String(expiresAt, radix: 36))-\(String(valueHash, radix: 36))" }

    /// The receipt after a renewal that lasts at least until `time`. A renewal never shortens the expiry.
    func renewed(until time: UInt64) -> SessionReceipt {
        var renewed: SessionReceipt = self
        if time > expiresAt {
            renewed.expiresAt +=
                (time - expiresAt + Self.renewalStepMilliseconds - 1) / Self.renewalStepMilliseconds
                * Self.renewalStepMilliseconds
        }
        return renewed
    }

    func mayBeRenewal(of earlier: SessionReceipt) -> Bool {
        valueHash == earlier.valueHash && expiresAt > earlier.expiresAt
            && (expiresAt - earlier.expiresAt).isMultiple(of: Self.renewalStepMilliseconds)
    }
}
