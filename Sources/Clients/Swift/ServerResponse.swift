package import NIOHTTP1

/// A response from a server, which might not be part of the store.
package struct ServerResponse: Sendable {
    package var status: Int
    package var body: [UInt8]
    package private(set) var headers: HTTPHeaders

    package init(status: Int, body: [UInt8], headers: HTTPHeaders) {
        self.status = status
        self.body = body
        self.headers = headers
    }

    /// Whether this is a node's response to a key request. Some servers return a web page for every path, and a key's
    /// value may be anything, so only the header is reliable.
    package var isFromNode: Bool { !header("kv-served-by").isEmpty }

    /// The field's first value; empty when there is none.
    package func header(_ name: String) -> String { headers.first(name: name) ?? "" }
}
