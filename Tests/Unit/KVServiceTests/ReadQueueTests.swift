import KVSecurity
import Synchronization
import Testing

@testable import KVService

@Suite(.timeLimit(.minutes(3))) struct ReadQueueTests {
    @Test func `a read queue limits concurrency and releases the slot of a late read`() async throws {
        let queue = ReadQueue(concurrency: 2, maximumWait: .seconds(180))
        let running = Mutex(0)
        try await withThrowingTaskGroup(of: Int.self) { tasks in
            for _ in 0..<50 {
                tasks.addTask { @Sendable in
                    try await queue.enter(as: .everything)
                    defer { queue.leave(as: .everything) }
                    running.withLock { $0 += 1 }
                    defer { running.withLock { $0 -= 1 } }
                    try await Task.sleep(for: .milliseconds(1))
                    return running.withLock { $0 }
                }
            }
            for try await count in tasks { #expect(count <= 2) }
        }
        let late = ReadQueue(concurrency: 1, maximumWait: .zero)
        for _ in 0..<2 { await #expect(throws: ServiceError.self) { try await late.enter(as: .everything) } }
    }
}
