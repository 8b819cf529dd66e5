/// The host names that clients may use for a server. This defends against DNS rebinding, in which a malicious site
/// points its own name at this machine so that its pages can send requests here. Such requests carry that site's name
/// in `Host`.
public struct AcceptedHosts: Hashable, Sendable {
    private let names: Set<String>
    /// The origins of other sites whose pages may use the server, in the form in which browsers send them.
    package var origins: Set<String> = []

    /// - Parameter names: the host names to accept, without a port. Letter case is ignored. IP addresses, `localhost`
    ///   and its subdomains, and names without a dot are always accepted.
    public init(_ names: some Sequence<String> = []) {
        self.names = Set(names.map { AcceptedHosts.normalized($0[...]) })
    }

    /// Whether to serve a request with this `Host` field. Accepts IP addresses, `localhost` and its subdomains, the
    /// names passed to the initializer, and names without a dot, which no site on the internet has.
    func accepts(_ field: String) -> Bool {
        if field.utf8.first == UInt8(ascii: "[") { return AcceptedHosts.isIPv6Literal(field) }
        let host = AcceptedHosts.normalized(field.prefix { $0 != ":" })
        guard host.utf8.contains(UInt8(ascii: ".")) else { return true }
        let isAddress = host.utf8.allSatisfy {
            UInt8(ascii: "0")...UInt8(ascii: "9") ~= $0 || $0 == UInt8(ascii: ".")
        }
        return isAddress || host.hasSuffix(".localhost") || names.contains(host)
    }

    /// The name in lower case, without the dot that may end a fully qualified name.
    private static func normalized(_ host: Substring) -> String {
        let lower = host.lowercased()
        return lower.hasSuffix(".") ? String(lower.dropLast()) : lower
    }

    /// Whether the field is `[IPv6]` or `[IPv6]:port`.
    private static func isIPv6Literal(_ field: String) -> Bool {
        guard let end = field.utf8.firstIndex(of: UInt8(ascii: "]")) else { return false }
        return field.utf8[..<end].dropFirst().allSatisfy { byte in
            switch byte {
            case UInt8(ascii: "0")...UInt8(ascii: "9"), UInt8(ascii: "a")...UInt8(ascii: "f"),
                UInt8(ascii: "A")...UInt8(ascii: "F"), UInt8(ascii: ":"), UInt8(ascii: "."):
                true
            default: false
            }
        }
    }
}
