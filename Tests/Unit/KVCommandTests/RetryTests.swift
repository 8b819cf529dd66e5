import KVProtocols
import Synchronization
import Testing

@testable import KVDocuments
@testable import KVTransfer
@testable import kv

/// Which failures are retried, for how long, and the final error.
@Suite struct RetryTests {
    /// A clock that advances only during pauses.
    private final class Clock: Sendable {
        private let state = Mutex((now: ContinuousClock.now, pauses: 0))

        var pauses: Int { state.withLock { $0.pauses } }

        func retrier(_ limit: Duration) -> Retry {
            Retry(for: limit) {
                self.state.withLock { $0.now }
            } sleeper: { duration in
                self.state.withLock {
                    $0.now += duration
                    $0.pauses += 1
                }
            }
        }
    }

    private func page(incomplete: [Int] = []) -> KeysDocument {
        KeysDocument(keys: [], prefixes: [], nextCursor: nil, incomplete: incomplete)
    }

    @Test func `a complete page is accepted immediately`() async throws {
        let clock = Clock()
        let taken = try await SnapshotSave.fetchCompletePage(clock.retrier(.seconds(30))) { page() }
        #expect(taken.incomplete == [])
        #expect(clock.pauses == 0)
    }

    @Test func `a page with incomplete partitions is requested again`() async throws {
        let clock = Clock()
        var responses = [page(incomplete: [3]), page(incomplete: [3, 4]), page()]
        let taken = try await SnapshotSave.fetchCompletePage(clock.retrier(.seconds(30))) { responses.removeFirst() }
        #expect(taken.incomplete == [])
        #expect(clock.pauses == 2)
    }

    @Test func `page retries stop after 30 seconds and report the last failure with its code`() async throws {
        let clock = Clock()
        var asked = 0
        let failure = await #expect(throws: CommandFailure.self) {
            try await SnapshotSave.fetchCompletePage(clock.retrier(.seconds(30))) {
                asked += 1
                if asked < 5 { return page(incomplete: [1]) }
                throw CommandFailure(.error, "no answer", isTransient: true)
            }
        }
        #expect(clock.pauses == 60)
        #expect(failure?.code == .error)
        #expect(failure?.message.hasPrefix("cannot save a complete snapshot: no answer") == true)

        let incomplete = await #expect(throws: CommandFailure.self) {
            try await SnapshotSave.fetchCompletePage(Clock().retrier(.seconds(1))) { page(incomplete: [1, 2]) }
        }
        #expect(incomplete?.code == .noQuorum)
        #expect(incomplete?.message.contains("2 partitions could not be listed") == true)
    }

    @Test func `a permanent failure is not retried and is reported unchanged`() async throws {
        let clock = Clock()
        let failure = CommandFailure(.error, "a bad cursor")
        await #expect(throws: failure) {
            try await SnapshotSave.fetchCompletePage(clock.retrier(.seconds(30))) { throw failure }
        }
        await #expect(throws: failure) {
            try await WritePurpose.restoring.runWithRetries(
                key: Key(unchecked: Array("k".utf8)), clock.retrier(.seconds(60))
            ) {
                throw failure
            }
        }
        #expect(clock.pauses == 0)
    }

    @Test func `a put is retried after transient failures`() async throws {
        let clock = Clock()
        var failures = [
            CommandFailure(.noQuorum, "electing", isTransient: true),
            CommandFailure(.outcomeUnknown, "late", isTransient: true),
        ]
        let outcome: String = try await WritePurpose.restoring.runWithRetries(
            key: Key(unchecked: Array("k".utf8)), clock.retrier(.seconds(60))
        ) {
            if !failures.isEmpty { throw failures.removeFirst() }
            return "present"
        }
        #expect(outcome == "present")
        #expect(clock.pauses == 2)
    }

    @Test func `a put that fails for a minute is reported with its key and the last failure's code`() async throws {
        let clock = Clock()
        let failure = await #expect(throws: CommandFailure.self) {
            try await WritePurpose.restoring.runWithRetries(
                key: Key(unchecked: Array("the key".utf8)), clock.retrier(.seconds(60))
            ) {
                throw CommandFailure(.outcomeUnknown, "late", isTransient: true)
            }
        }
        #expect(clock.pauses == 120)
        #expect(failure?.code == .outcomeUnknown)
        #expect(failure?.message.hasPrefix("\"the key\" could not be written: late") == true)
    }

    @Test func `an import that runs out of time names the key and exits with status 1`() async throws {
        let clock = Clock()
        let failure = await #expect(throws: CommandFailure.self) {
            try await WritePurpose.importing.runWithRetries(
                key: Key(unchecked: Array("k".utf8)), clock.retrier(WritePurpose.importing.retryTimeout)
            ) {
                throw CommandFailure(.outcomeUnknown, "late", isTransient: true)
            }
        }
        #expect(clock.pauses == 60)
        #expect(failure?.code == .error)
        #expect(failure?.message.hasPrefix(#"the import stopped at "k": late. "#) == true)
    }
}
