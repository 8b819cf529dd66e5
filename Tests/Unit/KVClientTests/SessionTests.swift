import NIOHTTP1
import Testing

@testable import KVClient

@Suite struct SessionTests {
    private let written = ScriptedStore.Reply.json(#"{"results":[{"op":"put","key":"k","status":200,"receipt":"a"}]}"#)

    @Test func `an old node is skipped, and a delete with an unknown outcome is repeated`() async throws {
        let store = ScriptedStore(
            .node, written, .hangUp, .json(#"{"results":[{"op":"delete","key":"k","status":404}]}"#))
        try await store.whileListening { address in
            try await StoreClient(address, timeout: .seconds(120)).withSession(ttl: .seconds(600)) {
                try await $0.put("k", "v")
            }
        }
        #expect(store.requests.map(\.isKeepAlive) == [true, false, true, true])
    }

    @Test func `a put with an unknown outcome is not repeated`() async throws {
        let store = ScriptedStore(.hangUp, written)
        try await store.whileListening { address in
            let error = await #expect(throws: StoreError.self) {
                try await StoreClient(address).withSession { try await $0.put("k", "v") }
            }
            #expect(error?.kind == .outcomeUnknown)
        }
        #expect(store.requests.count == 1)
    }

    @Test func `a put is repeated without its condition on a node of release 0.5.0`() async throws {
        let store = ScriptedStore(
            .problem(400, "malformed_json"), written, .json(#"{"results":[{"op":"delete","key":"k","status":204}]}"#))
        try await store.whileListening { address in
            try await StoreClient(address, timeout: .seconds(120)).withSession(ttl: .seconds(600)) {
                try await $0.put("k", "v")
                #expect($0.holds("k"))
            }
        }
        let lengths = store.requests.compactMap { $0.headers.first(name: "content-length").flatMap { Int($0) } }
        #expect(lengths.count == 3 && lengths[0] - lengths[1] == #","if_version":"absent""#.count)
    }

    @Test func `a key is lost when its renewals hang`() async throws {
        try await ScriptedStore(written, .silence).whileListening { address in
            let lost = try await StoreClient(address).withSession(ttl: .seconds(4)) { session in
                try await session.put("k", "v")
                return await session.waitForLoss()
            }
            #expect(lost?.map(\.reason) == [.unconfirmed])
        }
    }
}
