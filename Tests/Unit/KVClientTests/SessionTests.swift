import NIOHTTP1
import Testing

@testable import KVClient

@Suite struct SessionTests {
    private let written = ScriptedStore.Reply.json(#"{"results":[{"op":"put","key":"k","status":200,"receipt":"a"}]}"#)

    @Test func `a delete with an unknown outcome is repeated`() async throws {
        let store = ScriptedStore(
            written, .hangUp, .json(#"{"results":[{"op":"delete","key":"k","status":404}]}"#))
        try await store.whileListening { address in
            try await StoreClient(address, timeout: .seconds(120)).withSession(ttl: .seconds(600)) {
                try await $0.put("k", "v")
            }
        }
        #expect(store.requests.count == 3)
    }

    @Test func `a put with an unknown outcome is not repeated`() async throws {
        let store = ScriptedStore(.hangUp, .problem(404, "not_found"))
        try await store.whileListening { address in
            let error = await #expect(throws: StoreError.self) {
                try await StoreClient(address).withSession { try await $0.put("k", "v") }
            }
            #expect(error?.kind == .outcomeUnknown)
        }
        #expect(store.requests.map(\.method) == [.POST, .GET])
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
