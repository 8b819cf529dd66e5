import KVClient
import KVProtocols
import Testing

/// Tests/System/Coordination tests the protocol on a real cluster. These tests cover the scope of `withLock`.
@Suite struct LockTests {
    private let acquired = ScriptedStore.Reply.json(
        #"{"committed":true,"results":[{"op":"put","key":"job","status":200,"version":"2.3.18"}]}"#)
    private let released = ScriptedStore.Reply.json(
        #"{"committed":true,"results":[{"op":"delete","key":"job","status":204},\#(LockTests.read("job/.queue{job}"))]}"#
    )
    private let taken = ScriptedStore.Reply.json(#"{"committed":false,"results":[\#(LockTests.read("job"))]}"#)
    private let notOwner = ScriptedStore.Reply.json(
        #"{"committed":false,"results":[\#(LockTests.read("job/.queue{job}"))]}"#)

    private static func read(_ key: String) -> String {
        #"{"op":"get","key":"\#(key)","status":200,"value":"other","version":"2.3.19"}"#
    }

    @Test func `the lock is held only during the body`() async throws {
        let server = ScriptedStore(acquired, released)
        try await server.whileListening { address in
            let (lock, wasHeld) = try await StoreClient(address).withLock("job", ttl: .seconds(600)) { ($0, $0.isHeld) }
            #expect(wasHeld && !lock.isHeld && lock.token.description == "2.3.18")
        }
        #expect(server.requests.count == 2)
    }

    @Test func `fixed-width tokens have 60 digits and sort like their versions`() throws {
        let texts = ["0.0.0", "2.3.9", "2.3.10", "2.10.1", "10.1.1", "\(UInt64.max).\(UInt32.max).\(UInt64.max)"]
        let tokens = try texts.map { try #require(Version($0)).fixedWidth }
        #expect(tokens == Set(tokens).sorted() && tokens.allSatisfy { $0.count == 60 })
        #expect(tokens[2] == "00000000000000000002" + "00000000000000000003" + "00000000000000000010")
    }

    @Test func `a cancelled caller cancels the body and still releases the lock`() async throws {
        let server = ScriptedStore(acquired, released)
        try await server.whileListening { address in
            let (started, signal) = AsyncStream.makeStream(of: Void.self)
            let task = Task {
                defer { signal.finish() }
                try await StoreClient(address).withLock("job", ttl: .seconds(600)) { _ in
                    signal.finish()
                    try await Task.sleep(for: .seconds(100))
                }
            }
            for await _ in started {}
            task.cancel()
            await #expect(throws: CancellationError.self) { try await task.value }
        }
        #expect(server.requests.count == 2)
    }

    @Test(arguments: [false, true])
    func `a lost lock cancels the body`(renewalHangs: Bool) async throws {
        try await ScriptedStore(acquired, renewalHangs ? .silence : taken).whileListening { address in
            let error = await #expect(throws: StoreError.self) {
                try await StoreClient(address).withLock("job", ttl: .seconds(4)) { _ in
                    try await Task.sleep(for: .seconds(100))
                    Issue.record("the body was not cancelled")
                }
            }
            #expect(error?.kind == .lockLost)
        }
    }

    @Test func `releasing a lost lock reports the loss`() async throws {
        try await ScriptedStore(acquired, notOwner).whileListening { address in
            let error = await #expect(throws: StoreError.self) {
                try await StoreClient(address).withLock("job") { _ in }
            }
            #expect(error?.kind == .lockLost)
        }
    }
}
