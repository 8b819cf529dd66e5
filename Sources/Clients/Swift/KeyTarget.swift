internal import KVProtocols

/// Builds the request target of an operation on one key.
///
/// Proxies decode a path, merge its slashes and resolve its dot segments, which would select another key or endpoint.
/// They leave the query alone, so such keys go there. Other keys keep their slashes, because Apache rejects a path with
/// an escaped slash.
package enum KeyTarget {
    package enum Route: String {
        case value = "/kv/"
        case increment = "/kv/increment"
        case ttl = "/ttl/"
    }

    /// Returns the path of the key, which may already have a query.
    package static func make(_ key: String, _ route: Route = .value) -> String {
        let isPlain: Bool = !hasOddSegment(key.utf8) && !key.utf8.contains(where: isMisreadAfterDecoding)
        guard isPlain else { return route.rawValue + "?key=" + key.percentEncoded }
        let path: String = key.utf8.split(separator: UInt8(ascii: "/"))
            .map { String(decoding: $0, as: UTF8.self).percentEncoded }.joined(separator: "/")
        return route == .increment ? "/kv/\(path)/increment" : route.rawValue + path
    }

    /// Appends escaped `name=value` pairs to a path that may already have a query.
    package static func appending(_ pairs: [String], to target: String) -> String {
        guard !pairs.isEmpty else { return target }
        return target + (target.utf8.contains(UInt8(ascii: "?")) ? "&" : "?") + pairs.joined(separator: "&")
    }

    private static func hasOddSegment(_ key: String.UTF8View) -> Bool {
        key.split(separator: UInt8(ascii: "/"), omittingEmptySubsequences: false).contains { segment in
            segment.count <= 2 && segment.allSatisfy { $0 == UInt8(ascii: ".") }
        }
    }

    private static func isMisreadAfterDecoding(_ byte: UInt8) -> Bool {
        switch Unicode.Scalar(byte) {
        case "\0"..." ", "\u{7F}", "%", "?", "#", ";", "\\": true
        default: false
        }
    }
}
