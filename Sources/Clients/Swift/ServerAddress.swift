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

    /// Parses `host:port`, `http://host:port/` and `https://...`. Surrounding quotes and spaces, as found in files, are
    /// ignored.
    /// - Parameter isEncrypted: applies if the text has no scheme.
    /// - Throws: `StoreError` of the kind `invalid`, which quotes the text that is not a valid address.
    package init(_ text: String, isEncrypted: Bool = false) throws(StoreError) {
        var text = text[...].trimmingWhitespace()
        for quote in ["\"", "'"] where text.count > 1 && text.hasPrefix(quote) && text.hasSuffix(quote) {
            text = String(text.dropFirst().dropLast())
        }
        var scheme = isEncrypted ? "https" : "http"
        var withoutScheme = text[...]
        if let separator = text.indices.first(where: { text[$0...].hasPrefix("://") }) {
            scheme = text[..<separator].lowercased()
            withoutScheme = text[separator...].dropFirst(3)
        }
        while withoutScheme.hasSuffix("/") { withoutScheme.removeLast() }
        guard scheme == "http" || scheme == "https" else {
            throw StoreError(.invalid, "\(text) has an unsupported URL scheme; use http:// or https://")
        }
        guard !withoutScheme.isEmpty, !withoutScheme.contains(where: { $0.isWhitespace || "?#,\"'".contains($0) })
        else {
            throw StoreError(.invalid, "\"\(text)\" is not a valid endpoint; use a URL such as http://127.0.0.1:8000")
        }
        url = "\(scheme)://\(withoutScheme)"
        self.isEncrypted = scheme == "https"
        let host: Substring = withoutScheme.prefix { $0 != ":" && $0 != "/" }
        hostName = host.hasPrefix("[") || host.allSatisfy { $0.isNumber || $0 == "." } ? nil : String(host)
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
