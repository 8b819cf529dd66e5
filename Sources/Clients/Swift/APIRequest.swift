package import KVProtocols

/// A request for any route of the HTTP API, for the tools that need more than the public calls of `StoreClient`.
package struct APIRequest: Sendable {
    package var method: Transport.Method
    /// The escaped path and query.
    package var target: String
    package var headers: [(String, String)]
    package var body: [UInt8]?
    /// Whether a response with a status of 300 or more is returned instead of thrown.
    package var acceptsAnyStatus = false
    /// If set, the request goes to this key's leader, if the client knows it.
    package var routingKey: Key?

    /// - Parameter query: parameters without a value are omitted.
    package init(
        _ method: Transport.Method, _ path: String, _ query: [(String, String?)] = [],
        headers: [(String, String)] = [], body: [UInt8]? = nil
    ) {
        self.method = method
        target = KeyTarget.appending(
            query.compactMap { name, value in value.map { "\(name)=\($0.percentEncoded)" } }, to: path)
        self.headers = headers
        self.body = body
    }

    package var isWrite: Bool { method != .get }

    /// Whether the response is the request's result. A key's value may be anything, so it must come from a node.
    func accepts(_ response: ServerResponse) -> Bool {
        acceptsAnyStatus || response.status < 300 && (response.isFromNode || !target.hasPrefix("/kv/"))
    }
}
