internal import FoundationEssentials
internal import KVDocuments
internal import KVProtocols

/// Builds the request target of an operation on one key.
///
/// Proxies decode a path, merge its slashes and resolve its dot segments, which would select another key or endpoint.
/// They leave the query alone, so such keys go there.
package enum KeyTarget {
    package enum Route: String, CaseIterable {
        case value = "/kv/"
        case increment = "/kv/increment"
        case ttl = "/ttl/"

        fileprivate func path(encodedKey key: some StringProtocol) -> String {
            self == .increment ? "/kv/\(key)/increment" : rawValue + key
        }

        fileprivate var queryStart: String { rawValue + "?key=" }
    }

    /// Returns the path of the key, which may already have a query.
    package static func make(_ key: String, _ route: Route = .value) -> String {
        let isPlain: Bool = !hasOddSegment(key.utf8) && !key.utf8.contains(where: isMisreadAfterDecoding)
        return isPlain ? route.path(encodedKey: key.percentEncoded) : route.queryStart + key.percentEncoded
    }

    /// Appends escaped `name=value` pairs to a path that may already have a query.
    package static func appending(_ pairs: [String], to target: String) -> String {
        guard !pairs.isEmpty else { return target }
        return target + (target.utf8.contains(UInt8(ascii: "?")) ? "&" : "?") + pairs.joined(separator: "&")
    }

    /// Handles a node older than 0.6.0, which rejects a key in the query without any effect.
    /// - Parameter response: gets an explanation if the path is not safe either, because there is a proxy.
    /// - Returns: the target to send instead, if any.
    static func fallback(for target: String, after response: inout ServerResponse) -> String? {
        guard response.status == 400 || response.status == 405,
            let route = Route.allCases.first(where: { target.hasPrefix($0.queryStart) }),
            var problem = ProblemDocument(response.body),
            problem.code == "method_not_allowed" || problem.detail?.hasPrefix("the key is empty") == true
        else { return nil }
        let pairs: [String] = target.dropFirst(route.queryStart.count).split(separator: "&").map(String.init)
        guard let key = pairs.first else { return nil }
        // Nodes send neither header.
        let isProxied: Bool = !response.header("server").isEmpty || !response.header("via").isEmpty
        guard isProxied, hasOddSegment(key.replacing("%2F", with: "/").replacing("%2E", with: ".").utf8) else {
            return appending(Array(pairs.dropFirst()), to: route.path(encodedKey: key))
        }
        problem.detail = "a proxy could change this key on its way to a node older than 0.6.0; connect directly"
        response.body = (try? JSONEncoder().encode(problem)).map { Array($0) } ?? response.body
        return nil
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
