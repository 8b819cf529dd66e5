package import NIOHTTP1

/// The answer of a server that may not be part of the store.
package struct ServerAnswer: Sendable {
    package var status: Int
    package var body: [UInt8]
    package private(set) var headers: HTTPHeaders

    package init(status: Int, body: [UInt8], headers: HTTPHeaders) {
        (self.status, self.body, self.headers) = (status, body, headers)
    }

    /// Whether a node has answered for a key. Some servers answer every path with a web page, and a key's value may be
    /// anything, so only the header can tell.
    package var isOfNode: Bool { !header("kv-served-by").isEmpty }

    /// The field's first value; empty when there is none.
    package func header(_ name: String) -> String { headers.first(name: name) ?? "" }
}
