import Testing

@testable import KVNode

/// An hour-long pause must end immediately, or the time limit fails the test.
@Suite(.timeLimit(.minutes(1))) struct HeartbeatTimerTests {
    private static let hour: Int64 = 3_600_000

    @Test func wakeEarlyInterruptsASleep() async throws {
        let rest = HeartbeatTimer()
        async let rested: Void = rest.sleep(milliseconds: Self.hour)
        rest.wakeEarly()
        try await rested
        rest.wakeEarly()
        try await rest.sleep(milliseconds: Self.hour)
    }

    @Test func oneWakeUpInterruptsOnlyOneSleep() async throws {
        let rest = HeartbeatTimer()
        rest.wakeEarly()
        try await rest.sleep(milliseconds: Self.hour)
        let next = Task { try await rest.sleep(milliseconds: Self.hour) }
        next.cancel()
        await #expect(throws: CancellationError.self) { try await next.value }
    }

    @Test func aCancelledTaskDoesNotSleep() async {
        let rest = HeartbeatTimer()
        let task = Task {
            try await rest.sleep(milliseconds: HeartbeatTimer.minimumMilliseconds / 2)
            try await rest.sleep(milliseconds: Self.hour)
        }
        task.cancel()
        await #expect(throws: CancellationError.self) { try await task.value }
    }
}
