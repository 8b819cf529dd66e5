import Testing

@testable import KVNode

/// An hour-long pause must end immediately, or the time limit fails the test.
@Suite(.timeLimit(.minutes(1))) struct HeartbeatPauseTests {
    private static let hour: Int64 = 3_600_000

    @Test func aRestEndsEarlyWhenSomethingHappened() async throws {
        let rest = HeartbeatPause()
        async let rested: Void = rest.rest(milliseconds: Self.hour)
        rest.hurry()
        try await rested
        rest.hurry()
        try await rest.rest(milliseconds: Self.hour)
    }

    @Test func oneCallEndsOneRest() async throws {
        let rest = HeartbeatPause()
        rest.hurry()
        try await rest.rest(milliseconds: Self.hour)
        let next = Task { try await rest.rest(milliseconds: Self.hour) }
        next.cancel()
        await #expect(throws: CancellationError.self) { try await next.value }
    }

    @Test func aCancelledTaskDoesNotRest() async {
        let rest = HeartbeatPause()
        let task = Task {
            try await rest.rest(milliseconds: HeartbeatPause.shortest / 2)
            try await rest.rest(milliseconds: Self.hour)
        }
        task.cancel()
        await #expect(throws: CancellationError.self) { try await task.value }
    }
}
