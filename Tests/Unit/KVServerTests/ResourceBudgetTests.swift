import KVConfiguration
import Testing

@testable import KVServer

@Suite struct ResourceBudgetTests {
    private func budget(isGuest: Bool, memoryBytes: Int? = nil) -> ResourceBudget {
        ResourceBudget(.controller, memoryBytes: memoryBytes, isGuest: isGuest, machine: (1 << 30, 1_024))
    }

    @Test func `a guest plans with a part of the machine`() {
        let (owner, guest) = (budget(isGuest: false), budget(isGuest: true))
        #expect([owner.memory.totalBytes, owner.connections, owner.redisConnections] == [512 << 20, 512, 256])
        #expect([guest.memory.totalBytes, guest.connections, guest.redisConnections] == [128 << 20, 256, 128])
    }

    @Test func `configured memory is not divided`() {
        #expect(budget(isGuest: true, memoryBytes: 700 << 20).memory.totalBytes == 700 << 20)
    }
}
