#if Redis
import ArgumentParser
import KVConfiguration
import KVHTTP

extension RedisURL {
    /// Parses a URL.
    ///
    /// `URLComponents` cannot parse these URLs, because generated passwords contain `/`, `#` and `@`. It would also
    /// drop a password whose escapes are not UTF-8.
    /// - Parameter role: what error messages call the URL. They never quote the URL, because it may contain a password.
    init(_ text: String, role: String) throws {
        let formatError = ValidationError("\(role) must have the form redis://[USER:PASSWORD@]HOST[:PORT][/DB]")
        guard let separator = text.firstRange(of: "://") else { throw formatError }
        let scheme = text[..<separator.lowerBound].lowercased()
        var rest = text[separator.upperBound...]
        var credentials: [Substring] = []
        if let end = rest.lastIndex(of: "@") {
            credentials = rest[..<end].split(separator: ":", maxSplits: 1, omittingEmptySubsequences: false)
            rest = rest[end...].dropFirst()
        }
        let (host, path) = (String(rest.prefix { $0 != "/" }), rest.drop { $0 != "/" }.dropFirst())
        guard ["redis", "rediss"].contains(scheme), path.isEmpty || UInt16(path) != nil,
            let address = NetworkAddress(host) ?? NetworkAddress(host + ":6379")
        else { throw formatError }
        self.init(address: address, usesTLS: scheme == "rediss")
        database = Int(path)
        let decoded = credentials.compactMap {
            percentDecoded($0.utf8).flatMap { String(validating: $0, as: UTF8.self) }
        }
        guard decoded.count == credentials.count else {
            throw ValidationError("\(role) has an invalid escape in its user or password; write % as %25")
        }
        // As in redis-cli, credentials without a colon are only a password.
        if decoded.count == 2, !decoded[0].isEmpty { user = decoded[0] }
        if decoded.last?.isEmpty == false { password = decoded.last }
    }
}
#endif
