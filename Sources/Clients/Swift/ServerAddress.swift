internal import FoundationEssentials
import Glibc

/// The address of a server, parsed from the forms that users type or paste.
package struct ServerAddress: Hashable, Sendable, CustomStringConvertible {
    /// `http://host:port`, without a trailing slash.
    package let url: String
    package let isEncrypted: Bool
    /// `nil` if the host is an IP address.
    let hostName: String?

    package var description: String { url }

    /// Parses `host:port`, `http://host:port/` and `https://...`. Surrounding whitespace is ignored.
    /// - Parameter isEncrypted: applies if the text has no scheme.
    /// - Throws: `StoreError` of the kind `invalid`, which quotes the text that is not a valid address.
    package init(_ text: String, isEncrypted: Bool = false) throws(StoreError) {
        let text = text[...].trimmingWhitespace()
        let whole = text.contains("://") ? text : "\(isEncrypted ? "https" : "http")://\(text)"
        // A URL may contain commas and apostrophes, but here they are a list or a quotation that was not split.
        guard let parts = URLComponents(string: whole, encodingInvalidCharacters: false),
            let scheme = parts.scheme?.lowercased(), ["http", "https"].contains(scheme),
            let host = parts.host, !host.isEmpty, !text.contains(where: "?#,'".contains),
            // A number that overflows has a range, but no value.
            parts.rangeOfPort?.isEmpty != false || 1...65_535 ~= parts.port ?? 0
        else {
            throw StoreError(
                .invalid,
                "\"\(text)\" is not a valid endpoint; use one http or https URL without quotes, and a port up to "
                    + "65535, such as http://127.0.0.1:8000")
        }
        url = scheme + whole.dropFirst(scheme.count).dropLast(whole.reversed().prefix { $0 == "/" }.count)
        self.isEncrypted = scheme == "https"
        hostName = host.hasPrefix("[") || host.allSatisfy { $0.isNumber || $0 == "." } ? nil : host
    }

    /// Whether the host is a loopback address or `localhost`, so that requests stay on this machine.
    package var isLoopback: Bool {
        guard let host = URLComponents(string: url)?.host?.lowercased() else { return false }
        if host == "localhost" || host == "[::1]" || host == "::1" { return true }
        // Parse the address instead of checking its prefix, because a name such as 127.example.org can resolve to any
        // machine.
        var address = [UInt8](repeating: 0, count: 4)
        return inet_pton(AF_INET, host, &address) == 1 && address[0] == 127
    }
}
