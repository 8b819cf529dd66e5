#if Redis
package import KVConfiguration

/// `redis://[user:password@]HOST[:PORT][/DB]`, or `rediss://` for TLS. Its description omits the credentials.
package struct RedisURL: Sendable, CustomStringConvertible {
    package let address: NetworkAddress
    package let usesTLS: Bool
    package var user: String?
    package var password: String?
    package var database: Int?

    package var description: String { "\(usesTLS ? "rediss" : "redis")://\(address)" }

    package init(address: NetworkAddress, usesTLS: Bool) {
        self.address = address
        self.usesTLS = usesTLS
    }
}
#endif
