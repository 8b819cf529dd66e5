import KVHTTP
import KVReplication
import Testing

/// A value is stored completely or not at all. A request whose connection closes within its body has no effect.
@Suite struct CutOffBodyTests {
    /// How the connection ends.
    enum End: CaseIterable {
        /// The client closes its sending side.
        case input
        /// The client is gone.
        case client
        /// The client stops sending, and keeps the connection open.
        case idle
    }

    private static let beginnings = [
        "PUT /kv/a HTTP/1.1\r\nHost: x\r\nContent-Type: text/plain\r\nContent-Length: 9\r\n\r\nhalf",
        "PUT /kv/a?timeout=900 HTTP/1.1\r\nHost: x\r\nContent-Type: text/plain\r\nContent-Length: 9\r\n\r\nhalf",
        "PUT /kv/a HTTP/1.1\r\nHost: x\r\nContent-Type: text/plain\r\nTransfer-Encoding: chunked\r\n\r\n4\r\nhalf\r\n",
        "PUT /kv/a HTTP/1.1\r\nHost: x\r\nContent-Type: text/plain\r\nTransfer-Encoding: chunked\r\n\r\n9\r\nhalf",
        "PUT /kv/a HTTP/1.1\r\nHost: x\r\nContent-Type: text/plain\r\nTransfer-Encoding: chunked\r\n\r\n4\r\nhalf\r\nzz",
    ]

    @Test(arguments: beginnings, End.allCases)
    func `a truncated body is not written`(beginning: String, end: End) async throws {
        try await withServer(limits: HTTPServerLimits(idleTimeout: .milliseconds(300))) { http, node in
            node.respond(.written(.one, acks: 2, required: 2, value: nil))
            _ = try await http.connected { connection in
                connection.send(beginning)
                if end == .client { return [UInt8]() }
                if end == .input { connection.endInput() }
                return connection.receive(upTo: .max)
            }
            // A later request on another connection gets a response. By then the first request is over, or about to be.
            _ = try await http("PUT", "/kv/after", ["Content-Type": "text/plain"], body: "v")
            if end == .client { try await http.connected { _ = $0.receive(upTo: .max) } }
            #expect(node.operations == [.put(.of("after"), value: Array("v".utf8), expiresAt: 0, .none)])
        }
    }
}
