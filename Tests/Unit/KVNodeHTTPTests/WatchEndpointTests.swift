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

    @Test func `changes are events, and ids say how far a client has heard`() async throws {
        try await withServer { (http: RawHTTP, node: ScriptedNode) async throws in
            let (first, second) = (try Self.cursor(1), try Self.cursor(2))
            node.script.withLock {
                $0.news = [
                    WatchNews(isReset: true, cursor: first),
                    WatchNews(
                        changes: [
                            Self.change("a", "1\n2"), Self.change("a", nil), Self.change("b", nil, expiresAt: 5),
                        ], cursor: second),
                ]
            }
            let answer = try await http("GET", "/watch?prefix=a%2F")
            #expect(answer.status == 200 && answer.headers["content-type"] == "text/event-stream")
            #expect(answer.headers["x-accel-buffering"] == "no")
            let id = String(decoding: Base64.encodeURLSafe(first.bytes), as: UTF8.self)
            #expect(answer.body.contains("id: \(id)\nevent: reset\ndata: {}\n\n"), "\(answer.body)")
            #expect(
                answer.body.contains(
                    """
                    event: put
                    data: {"key":"a","value":"1\\n2","version":"3.2.17"}

                    event: delete
                    data: {"key":"a","version":"3.2.17"}

                    event: expire
                    data: {"key":"b","version":"3.2.17","expires_at":5}


                    """) && !answer.body.contains("\n\n\n"), "\(answer.body)")
            let request = node.script.withLock { $0.watches.last }
            #expect(request == WatchRequest(prefix: Array("a/".utf8), values: true, after: nil))

            _ = try await http("GET", "/watch?values=false", ["Last-Event-ID": id])
            #expect(
                node.script.withLock { $0.watches.last } == WatchRequest(prefix: [], values: false, after: first))
        }
    }

    @Test(arguments: [true, false])
    func `a stream without memory for a large change ends before it`(hasMemory: Bool) async throws {
        var limits = HTTPServerLimits()
        if !hasMemory { limits.maximumResponseBytes = 0 }
        try await withServer(limits: limits) { (http: RawHTTP, node: ScriptedNode) async throws in
            let cursors = try (1...3).map(Self.cursor)
            node.script.withLock {
                $0.news = [
                    WatchNews(isReset: true, cursor: cursors[0]),
                    WatchNews(changes: [Self.change("small", "1")], cursor: cursors[1]),
                    WatchNews(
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

    @Test(arguments: ["7", "!", "AQcAAAAAAAAAAQ"]) func `an id that no watch has given is refused`(id: String)
        async throws
    {
        try await withServer { (http: RawHTTP, node: ScriptedNode) async throws in
            let answer = try await http("GET", "/watch", ["Last-Event-ID": id])
            #expect(answer.status == 400 && answer.body.contains("bad_event_id"))
            #expect(try await http("POST", "/watch").status == 405)
            #expect(try await http("GET", "/watch?perfix=a").status == 400)
            #expect(node.script.withLock { $0.watches.isEmpty })
        }
    }
}
