import KVConfiguration
import KVHTTP
import Logging
import Testing

@testable import KVServer

@Suite struct ResourceBudgetTests {
    private func budget(sharesProcess: Bool, memoryBytes: Int? = nil) -> ResourceBudget {
        ResourceBudget(.controller, memoryBytes: memoryBytes, sharesProcess: sharesProcess, machine: (1 << 30, 1_024))
    }

    @Test func `a node that shares its process budgets only part of the machine's resources`() {
        let (owner, guest) = (budget(sharesProcess: false), budget(sharesProcess: true))
        #expect(
            [owner.memory.totalBytes, owner.maximumHTTPConnections, owner.maximumRedisConnections] == [
                512 << 20, 512, 256,
            ])
        #expect(
            [guest.memory.totalBytes, guest.maximumHTTPConnections, guest.maximumRedisConnections] == [
                128 << 20, 256, 128,
            ])
    }

    @Test(arguments: [
        (16 << 30, 65_536, 32_768), (16 << 30, 16_384, 12_800), (1 << 30, 65_536, 4_096), (16 << 30, 1_024, 128),
    ])
    func `watches fit the machine and leave most connections to other requests`(bytes: Int, files: Int, expected: Int) {
        let budget = ResourceBudget(.controller, memoryBytes: nil, sharesProcess: false, machine: (bytes, files))
        let watches = budget.maximumWatches(configured: 32_768)
        let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
        let connections = budget.httpLimits(keepAlive: .zero, watches: watches, logger: logger).maximumConnections
        #expect(watches == expected && budget.maximumWatches(configured: 4_096) == 4_096)
        #expect(connections - watches >= budget.maximumHTTPConnections * 3 / 4 && connections <= files - 512)
    }

    @Test func `configured memory is not divided`() {
        #expect(budget(sharesProcess: true, memoryBytes: 700 << 20).memory.totalBytes == 700 << 20)
    }
}
