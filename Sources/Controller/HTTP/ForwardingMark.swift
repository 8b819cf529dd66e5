internal import HTTPTypes
internal import KVHTTP

/// How a request for the controller has reached this process, as stated in its `x-kv-forwarded` header.
enum ForwardingMark: Equatable {
    /// The sending node assumes that the receiver is the controller. If it is not, the receiver responds with 421.
    case direct
    /// The named node cannot reach the controller, and requests that the receiver forward the request once.
    case relayRequested(String)
    /// Like `direct`, but sent by a peer on behalf of the named node, which cannot reach the controller.
    case relayed(String)

    private static let headerName: String = "x-kv-forwarded"

    /// Returns `nil` for a request that comes directly from a client.
    init?(_ request: RequestContext) {
        guard let field = request.headers.first(where: { $0.name.canonicalName == Self.headerName }) else { return nil }
        let words: [Substring] = field.value.split(separator: " ", maxSplits: 1)
        switch (words.first, words.dropFirst().first) {
        case ("relay", let origin?): self = .relayRequested(String(origin))
        case ("relayed", let origin?): self = .relayed(String(origin))
        default: self = .direct
        }
    }

    var headerField: (name: String, value: String) {
        switch self {
        case .direct: (Self.headerName, "true")
        case .relayRequested(let origin): (Self.headerName, "relay \(origin)")
        case .relayed(let origin): (Self.headerName, "relayed \(origin)")
        }
    }
}
