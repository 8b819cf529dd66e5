import Glibc

/// A `host:port` address. An IPv6 host is written in brackets: `[::1]:8001`.
public struct NetworkAddress: Hashable, Sendable, CustomStringConvertible {
    /// A host name or an IP address, in lowercase and without brackets.
    public let host: String
    /// The port, from 1 to 65535.
    public let port: Int

    /// Parses `host:port`, or returns `nil` if the text has another form. Does not resolve names.
    public init?(_ text: String) {
        guard let colon = text.lastIndex(of: ":") else { return nil }
        let digits = text[text.index(after: colon)...]
        guard (1...5).contains(digits.utf8.count),
            digits.utf8.allSatisfy({ UInt8(ascii: "0")...UInt8(ascii: "9") ~= $0 }),
            let port = Int(digits), 1...65535 ~= port
        else { return nil }
        var host = text[..<colon].lowercased()
        if host.hasPrefix("["), host.hasSuffix("]") {
            host = String(host.dropFirst().dropLast())
            guard NetworkAddress.bytes(ofIPv6: host) != nil else { return nil }
        } else {
            guard NetworkAddress.isHostName(host) else { return nil }
        }
        self.host = host
        self.port = port
    }

    private init(host: String, port: Int) {
        self.host = host
        self.port = port
    }

    func with(port: Int) -> NetworkAddress { NetworkAddress(host: host, port: port) }

    public var description: String { host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)" }

    /// Whether the address is reachable only from this machine.
    public var isLoopback: Bool {
        if host == "localhost" { return true }
        if let bytes = NetworkAddress.bytes(ofIPv4: host) { return bytes[0] == 127 }
        guard let bytes = NetworkAddress.bytes(ofIPv6: host) else { return false }
        let isIPv4Mapped = bytes[..<10].allSatisfy { $0 == 0 } && bytes[10] == 0xFF && bytes[11] == 0xFF
        return isIPv4Mapped ? bytes[12] == 127 : bytes.dropLast().allSatisfy { $0 == 0 } && bytes[15] == 1
    }

    /// Whether the host is the wildcard address, which means all interfaces and is valid only for listening.
    public var isWildcard: Bool {
        (NetworkAddress.bytes(ofIPv4: host) ?? NetworkAddress.bytes(ofIPv6: host))?.allSatisfy { $0 == 0 } ?? false
    }

    /// Whether two servers on one machine would conflict if they listened on these addresses.
    func collides(with other: NetworkAddress) -> Bool {
        port == other.port && (isWildcard || other.isWildcard || canonicalHost == other.canonicalHost)
    }

    /// Identifies the machine without resolving names. All loopback addresses identify the same machine.
    var machineName: String { isLoopback ? "localhost" : canonicalHost }

    private var canonicalHost: String {
        if host == "localhost" || host == "127.0.0.1" || (host.contains(":") && isLoopback) { return "localhost" }
        return NetworkAddress.bytes(ofIPv6: host).map { "\($0)" } ?? host
    }

    /// The host of `http://HOST[:PORT]` or `https://HOST[:PORT]`.
    static func host(ofURL url: String) -> String? {
        guard let scheme = ["http://", "https://"].first(where: { url.hasPrefix($0) }) else { return nil }
        let authority = String(url.dropFirst(scheme.count))
        return (NetworkAddress(authority) ?? NetworkAddress(authority + ":80"))?.host
    }

    /// Whether `host` is a lowercase host name or an IPv4 address.
    static func isHostName(_ host: String) -> Bool {
        guard (1...253).contains(host.utf8.count) else { return false }
        if host.utf8.allSatisfy({ UInt8(ascii: "0")...UInt8(ascii: "9") ~= $0 || $0 == UInt8(ascii: ".") }) {
            return bytes(ofIPv4: host) != nil
        }
        return host.split(separator: ".", omittingEmptySubsequences: false).allSatisfy { label in
            (1...63).contains(label.utf8.count) && label.first != "-" && label.last != "-"
                && label.utf8.allSatisfy(isHostCharacter)
        }
    }

    /// Whether the byte may appear in a host name. Underscores are allowed, because container runtimes allow them in
    /// service names.
    private static func isHostCharacter(_ byte: UInt8) -> Bool {
        UInt8(ascii: "a")...UInt8(ascii: "z") ~= byte || UInt8(ascii: "0")...UInt8(ascii: "9") ~= byte
            || byte == UInt8(ascii: "-") || byte == UInt8(ascii: "_")
    }

    private static func bytes(ofIPv4 host: String) -> [UInt8]? {
        var address = in_addr()
        guard inet_pton(AF_INET, host, &address) == 1 else { return nil }
        return withUnsafeBytes(of: address) { Array($0) }
    }

    private static func bytes(ofIPv6 host: String) -> [UInt8]? {
        var address = in6_addr()
        guard inet_pton(AF_INET6, host, &address) == 1 else { return nil }
        return withUnsafeBytes(of: address) { Array($0) }
    }
}
