import KVHTTP
import KVNode
import KVProtocols
import KVReplication
import Synchronization
import Testing

@Suite struct WatchEndpointTests {
    /// The position after proposal `sequence` of ballot 2.1, in a cluster with one partition.
    private static func cursor(_ sequence: UInt8) throws -> WatchCursor {
        try #require(WatchCursor(bytes: [1, 7, 0, 0, 0, 0, 0, 0, 0, 1, 3, 1, sequence + 1]))
    }

    private static func change(_ key: String, _ value: String?, expiresAt: UInt64 = 0) -> ChosenChange {
        let key = Key.of(key)
        return ChosenChange(
            key: key, record: Record(key: key, version: .one, value: value.map { Array($0.utf8) }, expiresAt: expiresAt)
        )
    }

    @Test func `changes are sent as events whose IDs let a client resume`() async throws {
        try await withServer { (http: RawHTTP, node: ScriptedNode) async throws in
            let (first, second) = (try Self.cursor(1), try Self.cursor(2))
            node.script.withLock {
                $0.news = [
                    WatchReport(isReset: true, cursor: first),
                    WatchReport(
                        changes: [
                            Self.change("a", "1\n2"), Self.change("a", nil), Self.change("b", nil, expiresAt: 5),
                        ], cursor: second),
                ]
            }
            let response = try await http("GET", "/watch?prefix=a%2F")
            #expect(response.status == 200 && response.headers["content-type"] == "text/event-stream; charset=utf-8")
            #expect(response.headers["x-accel-buffering"] == "no")
            let id = String(decoding: Base64.encodeURLSafe(first.bytes), as: UTF8.self)
            #expect(response.body.contains("id: \(id)\nevent: reset\ndata: {}\n\n"), "\(response.body)")
            #expect(
                response.body.contains(
                    """
                    event: put
                    data: {"key":"a","value":"1\\n2","version":"3.2.17"}

                    event: delete
                    data: {"key":"a","version":"3.2.17"}

                    event: expire
                    data: {"key":"b","version":"3.2.17","expires_at":5}


                    """) && !response.body.contains("\n\n\n"), "\(response.body)")
            _ = try await http("GET", "/watch?values=false", ["Last-Event-ID": id])
            let requests = node.script.withLock { $0.watches }
            #expect(requests.map(\.prefix) == [Array("a/".utf8), []] && requests.map(\.key) == [nil, nil])
            #expect(requests.map(\.values) == [true, false] && requests.map(\.after) == [nil, first])
        }
    }

    @Test(arguments: ["1.1", "1.0"]) func `the fast path sends the same bytes as the stream's task`(version: String)
        async throws
    {
        try await withServer { (http: RawHTTP, node: ScriptedNode) async throws in
            let cursor = try Self.cursor(1)
            let changes = (1...6).map { Self.change("key\($0)", String(repeating: "v", count: 50 * $0)) }
            let request = "GET /watch HTTP/\(version)\r\nHost: localhost\r\nConnection: close\r\n\r\n"
            var bodies: [[Substring]] = []
            for offered: Set<Int> in [[], [0, 2, 3, 6]] {
                node.script.withLock { script in
                    script.news = [WatchReport(isReset: true, cursor: cursor)]
                    script.news += changes.map { WatchReport(changes: [$0], cursor: cursor) }
                    script.offered = offered
                }
                let text = String(decoding: try await http.sendRaw(Array(request.utf8)), as: UTF8.self)
                bodies.append(Array(text.split(separator: "\r\n\r\n").dropFirst()))
            }
            #expect(bodies[0] == bodies[1] && bodies[0].joined().contains("key6"))
            // HTTP/1.0 has no chunks.
            #expect(node.script.withLock { $0.taken } == (version == "1.1" ? 4 : 0))
        }
    }

    @Test(arguments: [true, false])
    func `a stream closes before a large change for which there is no memory`(hasMemory: Bool) async throws {
        var limits = HTTPServerLimits()
        if !hasMemory { limits.maximumResponseBytes = 0 }
        try await withServer(limits: limits) { (http: RawHTTP, node: ScriptedNode) async throws in
            let cursors = try (1...3).map(Self.cursor)
            node.script.withLock {
                $0.news = [
                    WatchReport(isReset: true, cursor: cursors[0]),
                    WatchReport(changes: [Self.change("small", "1")], cursor: cursors[1]),
                    WatchReport(
                        changes: [Self.change("large", String(repeating: "\u{1}", count: 70_000))], cursor: cursors[2]),
                ]
            }
            let body = try await http("GET", "/watch").body
            #expect(body.contains("small"))
            #expect(body.contains(String(repeating: "\\u0001", count: 70_000)) == hasMemory)
            let lastID = body.split(whereSeparator: \.isNewline).last { $0.hasPrefix("id: ") }?.dropFirst(4)
            #expect(lastID.map { Array($0.utf8) } == Base64.encodeURLSafe(cursors[hasMemory ? 2 : 1].bytes))
        }
    }

    @Test(arguments: ["7", "!", "AQcAAAAAAAAAAQ"]) func `an invalid event ID is rejected`(id: String)
        async throws
    {
        try await withServer { (http: RawHTTP, node: ScriptedNode) async throws in
            let response = try await http("GET", "/watch", ["Last-Event-ID": id])
            #expect(response.status == 400 && response.body.contains("bad_event_id"))
            #expect(try await http("POST", "/watch").status == 405)
            #expect(try await http("GET", "/watch?perfix=a").status == 400)
            #expect(node.script.withLock { $0.watches.isEmpty })
        }
    }
}
