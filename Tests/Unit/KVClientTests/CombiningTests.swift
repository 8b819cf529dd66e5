import KVProtocols
import NIOHTTP1
import Synchronization
import Testing

@testable import KVClient

@Suite struct CallQueueTests {
    private let start = ContinuousClock.now

    @Test func `calls queue only behind two requests in flight, and are sent together when one completes`() {
        var queue = CallQueue<Int>()
        let ids = (0..<3).map { _ in queue.startSingleCallRequest(at: start) }
        #expect(ids == [1, 2, nil])
        for call in 0..<3 { queue.add(call, bytes: 10) }
        #expect(queue.takeRequest(at: start)?.calls == nil)
        queue.finish(2)
        #expect(queue.takeRequest(at: start)?.calls == [0, 1, 2])
        #expect(queue.sendDeadline == nil)
    }

    @Test func `a stalled request delays others for 10 ms`() {
        var queue = CallQueue<Int>()
        for _ in 0..<2 { _ = queue.startSingleCallRequest(at: start) }
        queue.add(0, bytes: 10)
        #expect(queue.sendDeadline == start + .milliseconds(10))
        #expect([9, 10].map { queue.takeRequest(at: start + .milliseconds($0))?.calls } == [nil, [0]])
    }

    @Test(arguments: [(10, 64), (16 << 10, 3)])
    func `a full request is sent immediately`(bytes: Int, count: Int) {
        var queue = CallQueue<Int>()
        for _ in 0..<2 { _ = queue.startSingleCallRequest(at: start) }
        let sizes = (0..<2 * count).compactMap { call in
            queue.add(call, bytes: bytes)
            return queue.takeRequest(at: start)?.calls.count
        }
        #expect(sizes == [count, count])
    }
}

/// The result that each call of a streamed batch receives.
@Suite struct StreamedBatchTests {
    typealias Reply = ScriptedStore.Reply

    private let puts: [BatchOperation] = [.put("a", [1]), .put("b", [2])]
    private let writtenB = #"{"index":1,"key":"b","status":200,"version":"1.2.3"}"#

    private func lines(_ results: String..., end: Reply.End = .whole) -> Reply {
        Reply(
            headers: [("content-type", "application/x-ndjson"), ("kv-served-by", "worker1")],
            body: results.map { #"{"results":[\#($0)]}"# + "\n" }.joined(), end: end)
    }

    private func problem(_ index: Int, _ key: String, _ status: Int, _ code: String, _ outcome: String? = nil) -> String
    {
        #"{"index":\#(index),"key":"\#(key)","# + Reply.problem(status, code, outcome).body.dropFirst()
    }

    private static func text(_ delivery: CombinedCall.Delivery) -> String {
        switch delivery {
        case .sendIndividually: "alone"
        case .failure(let error): "\(error.kind)" + (error.mayHaveHappened ? "?" : "")
        case .result(let result, let leader):
            [
                result.error.map { "\($0.kind) \($0.code)" }, result.entry.map { "\($0.value)" },
                result.entry?.expiresAt.map { "\($0)" }, result.number.map { "\($0)" }, result.version?.description,
                leader,
            ].compactMap { $0 }.joined(separator: " ")
        }
    }

    private func call(_ operation: BatchOperation) throws -> CombinedCall {
        try #require(try CombinedCall(operation, deadlines: (.now + .seconds(60), .now + .seconds(60))))
    }

    /// Starts a task that waits for the call, and returns once it does.
    private func waiting(for call: CombinedCall) async -> Task<String, Never> {
        let (signal, queued) = AsyncStream.makeStream(of: Void.self)
        let task = Task { Self.text(await call.wait { queued.finish() }) }
        for await _ in signal {}
        return task
    }

    private func send(_ operations: [BatchOperation], _ reply: Reply) async throws -> (
        [String], StreamedBatch.Assessment?
    ) {
        let store = ScriptedStore(reply)
        var (texts, verdict): ([String], StreamedBatch.Assessment?) = ([], nil)
        try await store.whileListening { address in
            let calls = try operations.map(call)
            var tasks: [Task<String, Never>] = []
            for call in calls { tasks.append(await waiting(for: call)) }
            verdict = await StreamedBatch(calls, to: try ServerAddress(address)).send(
                over: Transport(Access()), headers: [])
            for task in tasks { texts.append(await task.value) }
        }
        #expect(store.requests.map { $0.uri.prefix(26) } == ["/batch?stream=true&timeout"])
        return (texts, verdict)
    }

    @Test func `each write gets its own outcome`() async throws {
        let operations: [BatchOperation] = puts + [.increment("c"), .increment("d"), .delete("e"), .delete("f")]
        let reply = lines(
            writtenB + #",{"index":2,"key":"c","status":200,"value":"5","version":"1.2.4","leader":"worker2"}"#,
            problem(3, "d", 409, "not_a_number", "not_applied") + #",{"index":4,"key":"e","status":204}"#,
            problem(0, "a", 504, "outcome_unknown", "unknown") + "," + problem(5, "f", 503, "no_quorum", "not_applied"))
        let (texts, verdict) = try await send(operations, reply)
        #expect(
            texts == [
                "outcome unknown outcome_unknown", "1.2.3 worker1", "5 1.2.4 worker2", "invalid not_a_number",
                "worker1",
                "not applied no_quorum",
            ])
        #expect(verdict == .worthwhile)
    }

    @Test func `each read gets its own outcome, and one that did not fit is resent individually`() async throws {
        let reply = lines(
            #"{"index":0,"key":"a","status":200,"value":"/wA=","encoding":"base64","version":"1.2.3","expires_at":9}"#,
            problem(1, "b", 404, "not_found"), problem(2, "c", 413, "batch_answer_full"),
            problem(3, "d", 503, "electing"))
        #expect(
            try await send(["a", "b", "c", "d"].map { .get($0) }, reply).0
                == ["[255, 0] 9 worker1", "worker1", "alone", "unavailable electing"])
    }

    @Test func `a write without a result has an unknown outcome and is never resent`() async throws {
        #expect(try await send(puts, lines(writtenB, end: .missing(9))).0 == ["outcome unknown?", "1.2.3 worker1"])
        #expect(try await send(puts, .hangUp).0 == ["outcome unknown?", "outcome unknown?"])
        #expect(try await send(puts, lines(writtenB)).0 == ["not this store?", "1.2.3 worker1"])
        let wrong = [writtenB.replacing("1,", with: "0,"), writtenB.replacing("1,", with: "2,"), "7", "{}"]
        for reply in wrong.map({ lines($0) }) + [.login, Reply(status: 403, body: "blocked")] {
            let (texts, verdict) = try await send(puts, reply)
            #expect(texts == ["not this store?", "not this store?"] && verdict == .unsupported)
        }
    }

    @Test func `calls are sent individually after the store rejects their batch`() async throws {
        for (reply, expected) in [
            (Reply.problem(403, "forbidden"), StreamedBatch.Assessment.notWorthwhile),
            (.problem(400, "unknown_parameter"), .unsupported),
        ] {
            let (texts, verdict) = try await send(puts, reply)
            #expect(texts == ["alone", "alone"] && verdict == expected)
        }
        for (code, expected) in [("overloaded", StreamedBatch.Assessment.notWorthwhile), ("electing", .worthwhile)] {
            let (texts, verdict) = try await send(puts, .problem(503, code, "not_applied"))
            #expect(texts == ["not applied", "not applied"] && verdict == expected)
        }
    }

    @Test(arguments: [(false, "not applied"), (true, "outcome unknown?")])
    func `a cancelled write is sent only if sending had already begun`(isSent: Bool, expected: String) async throws {
        let call = try call(puts[0])
        let task = await waiting(for: call)
        if isSent { #expect(call.markSent()) }
        task.cancel()
        #expect(await task.value == expected)
        #expect(!call.markSent())
    }

    @Test func `a server without streamed batches gets one empty batch, and all calls individually`() async throws {
        let store = ScriptedStore(.problem(400, "unknown_parameter"))
        try await store.whileListening { address in
            let combiner = CallCombiner(Transport(Access()))
            let destination = CallCombiner.Destination(address: try ServerAddress(address), isWrite: true)
            while store.requests.isEmpty {
                let delivery = try await combiner.submit(
                    to: destination, headers: [], supportCheckTimeout: .seconds(60)
                ) {
                    () throws(StoreError) in
                    Issue.record("a call was queued")
                    return nil
                }
                #expect(Self.text(delivery) == "alone")
                await Task.yield()
            }
        }
        #expect(store.requests.map { $0.headers.first(name: "content-length") } == ["17"])
    }

    @Test func `only calls with similar deadlines share a request`() throws {
        let now = ContinuousClock.now
        let calls = try [(10_000, 10_000), (10_200, 10_200), (10_000, 5_000), (5_000, 5_000), (9_800, 9_800)].map {
            try #require(
                try CombinedCall(.get("\($0) \($1)"), deadlines: (now + .milliseconds($1), now + .milliseconds($0))))
        }
        #expect(
            CombinedCall.groupIntoRequests(for: calls, at: now).map { $0.map(\.operation.key) } == [
                ["10000 10000", "10200 10200", "9800 9800"], ["10000 5000"], ["5000 5000"],
            ])
    }

    @Test func `operations are encoded as for a batch, unless they are long`() throws {
        let operations: [BatchOperation] = [.put("é\"", [0xFF], ttl: .milliseconds(1_500)), .increment("a", by: -2)]
        #expect(
            try operations.map { String(decoding: try call($0).json.dropLast(), as: UTF8.self) } == [
                #"{"key":"é\"","op":"put","value":"/w==","encoding":"base64","ttl":1.5}"#,
                #"{"key":"a","op":"increment","by":-2}"#,
            ])
        #expect(try CombinedCall(.put("a", [UInt8](repeating: 1, count: 4_000)), deadlines: (.now, .now)) == nil)
    }
}
