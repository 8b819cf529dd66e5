internal import KVHTTP
internal import KVProtocols

/// The destination of a forwarded request: the node named in its query, and the request target to send to that node.
struct ForwardedTarget {
    /// The node named by `?node=`.
    let node: String?
    /// The client's timeout for the operation.
    let timeout: Duration
    /// Whether the query has a `stream` parameter.
    private(set) var requestsStream: Bool = false
    /// Whether the query has a `cursor` or a `timeout`, with which a count or prefix delete returns one page.
    private(set) var requestsPage: Bool = false
    /// Whether the query sets `dry_run`.
    private(set) var isDryRun: Bool = false
    /// The path and query, without the `node` parameter. A read with `consistency=local` keeps that parameter, so that
    /// the receiver can check that it is the intended node.
    private(set) var uri: String
    /// How long a read may wait for a change. `uri` lacks this parameter.
    let wait: Duration?

    /// Parses the request's query.
    /// - Parameter selectsNode: whether `node` picks the destination, instead of being an ordinary parameter.
    /// - Throws: 400 for invalid escapes, an invalid `wait`, and a path that is not UTF-8.
    init(_ request: RequestContext, selectsNode: Bool = true) throws(Problem) {
        var node: String?
        var milliseconds = 5_000
        var isLocal = false
        var forwardedPairs: [Substring] = []
        let waitParameter: WaitParameter? = try WaitParameter(request)
        wait = waitParameter?.duration
        for pair in (waitParameter?.otherParameters ?? request.query ?? "").split(separator: "&") {
            let parts = pair.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
            guard let name = percentDecoded(parts[0].utf8, plusIsSpace: true),
                let value = percentDecoded((parts.count > 1 ? parts[1] : "").utf8, plusIsSpace: true)
            else { throw ForwardedTarget.badEscape }
            let text = String(decoding: value, as: UTF8.self)
            switch String(decoding: name, as: UTF8.self) {
            case "node" where selectsNode && node == nil && !text.isEmpty:
                node = text
                continue
            case "stream": requestsStream = true
            case "consistency": isLocal = text == "local"
            case "timeout": (milliseconds, requestsPage) = (min(max(Int(text) ?? milliseconds, 0), 60_000), true)
            case "cursor": requestsPage = true
            case "dry_run": isDryRun = QueryParameters.boolean(spelled: text) == true
            default: break
            }
            forwardedPairs.append(pair)
        }
        guard let path = percentDecoded(request.path.utf8) else { throw ForwardedTarget.badEscape }
        // Reject a path that is not UTF-8, because the HTTP client that forwards the request would treat it as empty.
        guard String(validating: path, as: UTF8.self) != nil else {
            throw Problem.badRequest("bad_key", KeyError.notUTF8.description)
        }
        var query = forwardedPairs.joined(separator: "&")
        if isLocal, let node {
            query += (query.isEmpty ? "" : "&") + "node=" + node.percentEncoded
        }
        self.node = node
        timeout = .milliseconds(milliseconds)
        uri = ForwardedTarget.escape(String(request.path)) + (query.isEmpty ? "" : "?" + ForwardedTarget.escape(query))
    }

    /// This target with a `cursor` parameter.
    func page(at cursor: String) -> ForwardedTarget {
        var target: ForwardedTarget = self
        target.uri += (uri.utf8.contains(UInt8(ascii: "?")) ? "&" : "?") + "cursor=" + cursor.percentEncoded
        return target
    }

    private static let badEscape = Problem.badRequest(
        "bad_escape", "the URL contains a '%' that is not followed by two hexadecimal digits; encode '%' as %25")

    /// Escapes characters that a request target must not contain. Existing escapes are kept, so the node decodes once
    /// and gets the bytes that the client intended.
    private static func escape(_ text: String) -> String {
        let isAllowed = { (byte: UInt8) in
            byte > 0x20 && byte < 0x7F && !"\"<>\\^`{|}#[]".utf8.contains(byte)
        }
        if text.utf8.allSatisfy(isAllowed) { return text }
        var result: [UInt8] = []
        for byte in text.utf8 {
            if isAllowed(byte) {
                result.append(byte)
            } else {
                let digits = String(byte, radix: 16, uppercase: true)
                result.append(contentsOf: "%\(digits.count == 1 ? "0" : "")\(digits)".utf8)
            }
        }
        return String(decoding: result, as: UTF8.self)
    }
}
