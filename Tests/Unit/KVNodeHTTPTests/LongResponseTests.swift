import Foundation
import KVHTTP
import KVProtocols
import KVReplication
import Testing

/// Responses that exceed the socket's buffer, and clients that are slow to read them.
@Suite struct LongResponseTests {
    private static let length = 8 << 20
    private static let long = [UInt8](repeating: UInt8(ascii: "v"), count: length)
    private static let raw = "Accept: application/octet-stream\r\n"

    private static func get(_ fields: String = "") -> String {
        "GET /kv/k HTTP/1.1\r\nHost: x\r\n\(raw)\(fields)\r\n"
    }

    @Test func `a response arrives completely before its connection closes`() async throws {
        try await withServer { (http: RawHTTP, node: ScriptedNode) async throws in
            node.respond(.value(.of("k", LongResponseTests.long)))
            let bytes = try await http.connected(receiveBuffer: 65_536) { connection in
                connection.send(LongResponseTests.get("Connection: close\r\n"))
                return connection.receive(upTo: .max)
            }
            #expect(bytes.count > LongResponseTests.length)
        }
    }

    @Test(arguments: ["", "?timeout=5000"])
    func `both request paths send the pieces of a long body in order`(query: String) async throws {
        let value = (0..<5).flatMap { [UInt8](repeating: UInt8(65 + $0), count: (1 << 20) + 1) }
        try await withServer { (http: RawHTTP, node: ScriptedNode) async throws in
            node.respond(.value(.of("k", value)))
            let response = try await http("GET", "/kv/k" + query, ["Accept": "application/octet-stream"])
            let isWhole = Array(response.body.utf8) == value
            #expect(response.status == 200 && isWhole)
        }
    }

    @Test func `a client that has half-closed its connection gets its responses`() async throws {
        try await withServer { (http: RawHTTP, node: ScriptedNode) async throws in
            node.respond(.value(.of("k", LongResponseTests.long)))
            node.holdResponses()
            let bytes = try await http.connected(receiveBuffer: 65_536) { connection in
                connection.send(LongResponseTests.get() + LongResponseTests.get())
                connection.endInput()
                node.whenAsked { node.releaseResponses() }
                return connection.receive(upTo: .max)
            }
            #expect(bytes.count > 2 * LongResponseTests.length)
        }
    }

    @Test func `invalid HTTP after a request does not truncate its response`() async throws {
        try await withServer { (http: RawHTTP, node: ScriptedNode) async throws in
            node.respond(.value(.of("k", LongResponseTests.long)))
            let bytes = try await http.connected(receiveBuffer: 65_536) { connection in
                connection.send(LongResponseTests.get())
                var bytes = connection.receive(upTo: 1)
                connection.send("nonsense\r\n\r\n")
                bytes += connection.receive(upTo: .max)
                return bytes
            }
            #expect(bytes.count > LongResponseTests.length)
            #expect(String(decoding: bytes.suffix(1_000), as: UTF8.self).contains("malformed_request"))
        }
    }

    @Test func `a slow client gets all of a long response`() async throws {
        try await withServer(limits: HTTPServerLimits(idleTimeout: .milliseconds(500))) {
            (http: RawHTTP, node: ScriptedNode) async throws in
            node.respond(.value(.of("k", LongResponseTests.long + LongResponseTests.long)))
            let bytes = try await http.connected(receiveBuffer: 32_768) { connection in
                connection.send(LongResponseTests.get())
                return connection.receive(upTo: 2 * LongResponseTests.length + 100, part: 128 << 10) { _ in
                    usleep(8_000)
                }
            }
            #expect(bytes.count == 2 * LongResponseTests.length + 100)
        }
    }

    /// The server allows one connection, so the second client gets a response once the first has been disconnected.
    @Test func `a client that stops reading its response is disconnected`() async throws {
        let limits = HTTPServerLimits(idleTimeout: .milliseconds(300), maximumConnections: 1)
        try await withServer(limits: limits) { (http: RawHTTP, node: ScriptedNode) async throws in
            node.respond(.value(.of("k", LongResponseTests.long)))
            let dead = try await http.connected(receiveBuffer: 65_536) { connection in
                connection.send(LongResponseTests.get())
                _ = connection.receive(upTo: 1)
                return UncheckedHold(connection)
            }
            #expect(try await http("GET", "/livez").status == 200)
            withExtendedLifetime(dead) {}
        }
    }

    @Test func `pipelined requests wait while earlier responses are unread`() async throws {
        try await withServer { (http: RawHTTP, node: ScriptedNode) async throws in
            let (count, length) = (100, 1 << 20)
            node.respond(.value(.of("k", [UInt8](repeating: UInt8(ascii: "v"), count: length))))
            let (bytes, lead) = try await http.connected(receiveBuffer: 65_536) { connection in
                connection.send(String(repeating: LongResponseTests.get(), count: count))
                var lead = 0
                let bytes = connection.receive(upTo: count * length) { received in
                    lead = max(lead, node.operations.count - received / length)
                }
                return (bytes.count, lead)
            }
            #expect(bytes == count * length)
            #expect(lead < 24, "\(lead) answers were made that nobody had taken")
        }
    }
}

/// Keeps a connection open, without any thread using it.
private final class UncheckedHold: @unchecked Sendable {
    private let connection: RawConnection
    init(_ connection: RawConnection) { self.connection = connection }
}
