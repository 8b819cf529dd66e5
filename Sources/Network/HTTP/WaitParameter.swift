internal import HTTPTypes

/// The `wait` parameter of a read: how long the read may wait for its result to change.
package struct WaitParameter: Sendable {
    private static let maximumMinutes: Int = 5

    package static let invalid: Problem = .badRequest(
        "bad_parameter",
        "the parameter \"wait\" must be a whole number with the unit ms, s or m, such as wait=30s, and at most "
            + "\(maximumMinutes)m")

    package let duration: Duration
    /// The rest of the query.
    package let otherParameters: Substring

    /// Returns `nil` unless the request is a read of a key or a listing, and has the parameter.
    /// - Throws: 400 if the parameter is invalid or repeated.
    package init?(_ request: RequestContext) throws(Problem) {
        guard Self.isPresent(in: request), let query = request.query else { return nil }
        var pairs: [Substring.UTF8View] = query.utf8.split(separator: UInt8(ascii: "&"))
        let own: [Substring] = pairs.filter(Self.isWait).map { Substring($0) }
        pairs.removeAll(where: Self.isWait)
        let text: String = try QueryParameters(own.joined(separator: "&")[...], allowed: ["wait"]).text("wait") ?? ""
        let digits: Substring = text.prefix(while: \.isNumber)
        let units: [Substring: Int] = ["ms": 1, "s": 1_000, "m": 60_000]
        guard let count = Int(digits), let unit = units[text.dropFirst(digits.count)],
            count <= Self.maximumMinutes * 60_000 / unit
        else { throw Self.invalid }
        duration = .milliseconds(count * unit)
        otherParameters = pairs.map { Substring($0) }.joined(separator: "&")[...]
    }

    static func isPresent(in request: RequestContext) -> Bool {
        (request.method == .get || request.method == .head) && isPresent(in: request.query)
            && (request.path == "/keys" || request.path.utf8.starts(with: "/kv/".utf8))
    }

    /// Does not allocate, because it runs for every listing.
    package static func isPresent(in query: Substring?) -> Bool {
        query?.utf8.withContiguousStorageIfAvailable { bytes in
            bytes.indices.contains { index in
                bytes[index] == UInt8(ascii: "w") && (index == 0 || bytes[index - 1] == UInt8(ascii: "&"))
                    && isWait(bytes[index...])
            }
        } ?? false
    }

    private static func isWait(_ pair: some Collection<UInt8>) -> Bool {
        pair.prefix { $0 != UInt8(ascii: "=") && $0 != UInt8(ascii: "&") }.elementsEqual("wait".utf8)
    }
}
