import KVProtocols
import NIOHTTP1
import Testing

@testable import KVClient

/// How the client interprets responses, and which requests it resends.
@Suite struct StoreClientTests {
    typealias Reply = ScriptedStore.Reply

    private static let version = Version("1.2.3")

    /// The error that a call throws, and how often the call was sent.
    private func failure(
        _ replies: [Reply], timeout: Duration = .seconds(10), _ call: (StoreClient) async throws(StoreError) -> Void
    ) async throws -> (error: StoreError?, requests: Int) {
        var result: (StoreError?, Int) = (nil, 0)
        for reply in replies {
            let store = ScriptedStore(reply)
            try await store.whileListening { address in
                let client = try StoreClient(address, timeout: timeout)
                do throws(StoreError) { try await call(client) } catch { result.0 = error }
            }
            result.1 = store.requests.count
        }
        return result
    }

    private func put(_ client: StoreClient) async throws(StoreError) { try await client.put("k", "v".utf8) }
    private func get(_ client: StoreClient) async throws(StoreError) { _ = try await client.get("k") }

    @Test func `no write is sent to a server that returns a login page`() async throws {
        let store = ScriptedStore(greeting: .login, .login)
        try await store.whileListening { address in
            let error = await #expect(throws: StoreError.self) {
                try await StoreClient(address).put("k", "secret".utf8)
            }
            #expect(error?.kind == .notThisStore && error?.mayHaveHappened == false)
        }
        #expect(store.requests.isEmpty)
    }

    @Test(arguments: [
        Reply.login, Reply(status: 302, headers: [("location", "/login")]), Reply(status: 204),
        .json("{}", status: 403), .json("{}"), .written("another"), .written("k", "none"),
    ])
    func `another service's response to a write is not a success, and leaves the outcome unknown`(
        _ reply: Reply
    ) async throws {
        let (error, requests) = try await failure([reply], put)
        #expect(error?.kind == .notThisStore && error?.mayHaveHappened == true && requests == 1)
    }

    @Test(arguments: [
        Reply.login, .json("{}"), Reply(status: 404, headers: [("content-type", "text/html")]),
        Reply(headers: [("content-type", "application/octet-stream")], body: "without a version"),
    ])
    func `another service's response to a read is not treated as a value or a missing key`(_ reply: Reply) async throws
    {
        #expect(try await failure([reply], get).error?.kind == .notThisStore)
    }

    @Test func `a gateway error leaves the outcome of a write unknown`() async throws {
        let gateway = Reply(status: 502, headers: [("content-type", "text/html")], body: "<html>")
        let (error, requests) = try await failure([gateway], put)
        #expect(error?.kind == .outcomeUnknown && requests == 1)
    }

    @Test func `a write that was not applied is sent again`() async throws {
        let store = ScriptedStore(
            .problem(503, "electing", "not_applied"), .problem(507, "disk_full", "not_applied"), .written("k"))
        try await store.whileListening { address in
            let version = try await StoreClient(address).put("k", "v".utf8)
            #expect(version == Self.version)
        }
        #expect(store.requests.count == 3)
    }

    @Test(arguments: [
        Reply.problem(504, "outcome_unknown", "unknown"), .problem(500, "internal"), .hangUp,
        Reply(headers: Reply.written("k").headers, body: "{", end: .missing(40)),
    ])
    func `a write that may have happened is never sent again`(_ reply: Reply) async throws {
        let (error, requests) = try await failure([reply], put)
        #expect(error?.kind == .outcomeUnknown && error?.mayHaveHappened == true && requests == 1)
    }

    @Test func `a timed-out write has an unknown outcome, and a timed-out read is unavailable`() async throws {
        #expect(try await failure([.silence], timeout: .seconds(1), put).error?.kind == .outcomeUnknown)
        #expect(try await failure([.silence], timeout: .milliseconds(200), get).error?.kind == .unavailable)
    }

    @Test func `a read is retried regardless of how it failed`() async throws {
        let store = ScriptedStore(
            .hangUp, .problem(504, "timeout"), Reply(headers: Reply.value("").headers, body: "val", end: .missing(2)),
            .value("value"))
        try await store.whileListening { address in
            let entry = try await StoreClient(address).get("k")
            #expect(entry == Self.version.map { Entry(key: "k", value: Array("value".utf8), version: $0) })
        }
        #expect(store.requests.count == 4)
    }

    @Test func `the store's rejections map to the matching error kinds`() async throws {
        let kinds: [(Reply, StoreError.Kind)] = [
            (.problem(412, "condition_failed", "not_applied", version: "1.2.3"), .conflict),
            (.problem(401, "unauthorized", "not_applied"), .refused),
            (.problem(403, "forbidden", "not_applied"), .refused),
            (.problem(413, "value_too_large", "not_applied"), .invalid),
        ]
        for (reply, kind) in kinds {
            let (error, requests) = try await failure([reply], put)
            #expect(error?.kind == kind && error?.mayHaveHappened == false && requests == 1)
            #expect(error?.version == (kind == .conflict ? Self.version : nil))
        }
        let (error, _) = try await failure([.problem(404, "not_found")], get)
        #expect(error == nil)
    }

    @Test func `a write is reported as not applied if no server is reachable`() async throws {
        // Nothing listens on the port of a server that has stopped.
        var free = ""
        try await ScriptedStore(.hangUp).whileListening { free = $0 }
        let client = try StoreClient(free, timeout: .milliseconds(100))
        let error = await #expect(throws: StoreError.self) { try await client.put("k", []) }
        #expect(error?.kind == .notApplied)
        await #expect(throws: StoreError.self) { try await client.get("k") }
    }

    @Test func `a cancelled write says that it may have happened`() async throws {
        let store = ScriptedStore(.silence)
        try await store.whileListening { address in
            let client = try StoreClient(address)
            let task = Task { () -> StoreError? in
                do throws(StoreError) { try await client.put("k", []) } catch { return error }
                return nil
            }
            while store.requests.isEmpty { try await Task.sleep(for: .milliseconds(5)) }
            task.cancel()
            let error = await task.value
            #expect(error?.kind == .outcomeUnknown && error?.isCancelled == true)
        }
        #expect(store.requests.count == 1)
    }

    @Test func `a malformed request is not sent`() async throws {
        let store = ScriptedStore(.written("k"))
        try await store.whileListening { address in
            let client = try StoreClient(address)
            for key in ["", String(repeating: "k", count: 481), "a\0b"] {
                let error = await #expect(throws: StoreError.self) { try await client.put(key, []) }
                #expect(error?.kind == .invalid)
            }
            await #expect(throws: StoreError.self) { try await client.put("k", [], ttl: .zero) }
            await #expect(throws: StoreError.self) { try await client.batch([.get("k"), .delete("")]) }
        }
        #expect(store.requests.isEmpty)
        #expect(throws: StoreError.self) { try StoreClient([]) }
        #expect(throws: StoreError.self) { try StoreClient("127.0.0.1:1", timeout: .zero) }
        #expect(throws: StoreError.self) { try Access(token: "a\r\nb: c") }
        #expect(throws: StoreError.self) { try StoreClient("http://10.0.0.1:1", access: Access(token: "abc")) }
    }

    @Test func `a batch retries unapplied operations and preserves per-key order`() async throws {
        let done = #""status":200,"version":"1.2.3","acks":2,"required":2}"#
        func failed(_ outcome: String) -> String {
            """
            "status":503,"type":"urn:kv:problem:electing","title":"","detail":"","code":"electing","outcome":"\(outcome)"}
            """
        }
        let store = ScriptedStore(
            .json(
                #"{"results":[{"op":"put","key":"a",\#(done),{"op":"put","key":"b",\#(failed("not_applied")),"#
                    + #"{"op":"put","key":"c",\#(failed("not_applied")),{"op":"put","key":"c",\#(done),"#
                    + #"{"op":"put","key":"d",\#(failed("unknown"))]}"#),
            .json(#"{"results":[{"op":"put","key":"b",\#(done)]}"#))
        try await store.whileListening { address in
            let error = await #expect(throws: StoreError.self) {
                try await StoreClient(address).batch(["a", "b", "c", "c", "d"].map { .put($0, []) })
            }
            #expect(error?.kind == .outcomeUnknown && error?.message.hasPrefix("2 of 5 operations") == true)
            let results: [BatchResult] = error?.results ?? []
            #expect(results.map(\.error?.kind) == [nil, nil, .notApplied, nil, .outcomeUnknown])
            #expect(results.map(\.version) == [Self.version, Self.version, nil, Self.version, nil])
        }
        #expect(store.requests.count == 2)
    }

    @Test func `a batch that wrote nothing throws the kind of its first failure`() async throws {
        let absent = #"{"op":"get","key":"a","status":404,"type":"urn:kv:problem:not_found","code":"not_found"}"#
        let failed =
            #"{"op":"increment","key":"b","status":409,"type":"urn:kv:problem:not_a_number","code":"not_a_number","#
            + #""outcome":"not_applied"}"#
        try await ScriptedStore(.json(#"{"results":[\#(absent),\#(failed)]}"#)).whileListening { address in
            let error = await #expect(throws: StoreError.self) {
                try await StoreClient(address).batch([.get("a"), .increment("b")])
            }
            #expect(error?.kind == .invalid && error?.mayHaveHappened == false)
            #expect(error?.results.map(\.error?.code) == [nil, "not_a_number"])
        }
    }

    @Test func `a transaction reports which operations ran, and is retried only if it was not applied`()
        async throws
    {
        let written = #"{"op":"put","key":"{a}x","status":200,"version":"1.2.3","acks":2,"required":2}"#
        let sum = #"{"op":"increment","key":"{a}n","status":200,"value":"-4","version":"1.2.3","acks":2,"required":2}"#
        let none = #"{"op":"get","key":"{a}x","status":404,"type":"urn:kv:problem:not_found","code":"not_found"}"#
        let store = ScriptedStore(
            .problem(503, "electing", "not_applied"), .json(#"{"committed":true,"results":[\#(written),\#(sum)]}"#),
            .json(#"{"committed":false,"results":[\#(none)]}"#), .json(#"{"committed":false,"results":[]}"#), .hangUp)
        try await store.whileListening { address in
            let client = try StoreClient(address)
            func transact() async throws(StoreError) -> TransactionResult {
                try await client.transaction(
                    if: [.absent("{a}x")], then: [.put("{a}x", []), .increment("{a}n", by: -4)], else: [.get("{a}x")])
            }
            let done = try await transact()
            #expect(done.isCommitted && done.results.map(\.number) == [nil, -4])
            #expect(done.results.map(\.version) == [Self.version, Self.version])
            #expect(try await transact() == TransactionResult(isCommitted: false, results: [BatchResult()]))
            #expect(await #expect(throws: StoreError.self) { try await transact() }?.kind == .notThisStore)
            #expect(await #expect(throws: StoreError.self) { try await transact() }?.kind == .outcomeUnknown)
            #expect(
                await #expect(throws: StoreError.self) { try await client.transaction(if: [.exists("")]) }?.kind
                    == .invalid)
        }
        #expect(store.requests.count == 5)
    }
}
