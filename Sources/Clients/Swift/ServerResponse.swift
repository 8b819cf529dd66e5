package import NIOHTTP1

/// An HTTP response. It may come from an unrelated server instead of from the cluster.
package struct ServerResponse: Sendable {
    package var status: Int
    package var body: [UInt8]
    package private(set) var headers: HTTPHeaders
    /// The server's URL, for error messages.
    package var sender = "the server"

    package init(status: Int, body: [UInt8], headers: HTTPHeaders) {
        self.status = status
        self.body = body
        self.headers = headers
    }

    /// Whether this is a node's response to a key request. Some servers return a web page for every path, and a key's
    /// value may be anything, so only the `kv-served-by` header identifies a node reliably.
    package var isFromNode: Bool { !header("kv-served-by").isEmpty }

    /// Returns the first value of the header `name`, or an empty string if the header is missing.
    package func header(_ name: String) -> String { headers.first(name: name) ?? "" }
}
