import KVProtocols
import NIOHTTP1
import Testing

@testable import KVClient

@Suite struct PrefixAndExpiryTests {
    @Test func `counts are added up, and a partial delete has an unknown outcome`() async throws {
        let first = #"{"count":7,"next_cursor":"YQ"}"#
        let store = ScriptedStore(
            .json(first), .json(#"{"count":2,"next_cursor":null}"#), .json(first),
            .problem(403, "forbidden", "not_applied"))
        try await store.whileListening { address in
            let client = try StoreClient(address)
            #expect(try await client.count(prefix: "a") == 9)
            let empty = await #expect(throws: StoreError.self) { try await client.delete(prefix: "") }
            let partial = await #expect(throws: StoreError.self) { try await client.delete(prefix: "a") }
            #expect(empty?.kind == .invalid && partial?.kind == .outcomeUnknown)
        }
        #expect(store.requests.map(\.method) == [.GET, .GET, .DELETE, .DELETE])
        #expect(store.requests.last?.uri.hasPrefix("/keys?prefix=a&all=false&cursor=YQ&") == true)
    }

    @Test func `a TTL is set, removed and read`() async throws {
        let store = ScriptedStore(
            .json(#"{"key":"a","version":"1.2.3","ttl":1.5,"expires_at":9}"#),
            .json(#"{"key":"a","version":"1.2.4","ttl":null}"#), .problem(404, "not_found"))
        try await store.whileListening { address in
            let client = try StoreClient(address)
            let renewed = try await client.setTTL("a", .seconds(2))
            #expect(renewed == Expiry(version: Version("1.2.3")!, ttl: .milliseconds(1_500), expiresAt: 9))
            let removed = try await client.setTTL("a", nil, ifVersion: renewed?.version)
            #expect(removed == Expiry(version: Version("1.2.4")!))
            #expect(try await client.ttl("a") == nil)
        }
        #expect(store.requests.map(\.method) == [.PUT, .DELETE, .GET])
        #expect(store.requests.map { $0.headers.first(name: "if-match") } == [nil, "\"1.2.3\"", nil])
    }

    @Test(arguments: [false, true]) func `a key watch reports the end of a transaction`(isLast: Bool) async throws {
        let change = #"{"key":"a","version":"1.2.3","transaction":"1.2.3","last":\#(isLast)}"#
        let store = ScriptedStore(.events("event: delete\ndata: \(change)\n\n"))
        try await store.whileListening { address in
            var events = try StoreClient(address).watch(key: "a").makeAsyncIterator()
            let expected = Change(
                kind: .delete, key: "a", version: Version("1.2.3")!, transaction: "1.2.3", isLast: isLast)
            #expect(try await events.next() == .change(expected))
        }
        #expect(store.requests.map(\.uri) == ["/watch?key=a"])
    }
}
