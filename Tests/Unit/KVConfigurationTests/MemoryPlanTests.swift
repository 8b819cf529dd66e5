import KVConfiguration
import Testing

@Suite struct MemoryPlanTests {
    private func plan(_ limits: String = "{}", machineBytes: Int?) throws -> MemoryPlan {
        let cluster = try Fixture.load(try Fixture.changed([("nodes.0.limits", limits)]))
        #expect(try Fixture.load(cluster.json) == cluster)
        let node = cluster.nodes[0]
        return MemoryPlan(MemoryPlan.Components(node), configured: node.limits.memoryBytes, machineBytes: machineBytes)
    }

    @Test(arguments: [nil, 4 << 30, 1 << 40]) func `a large machine gets the standard pools`(bytes: Int?) throws {
        let plan = try plan(machineBytes: bytes)
        #expect(plan.totalBytes == 1_408 << 20 && plan.requestBytes == 512 << 20 && plan.backupBytes == 512 << 20)
        #expect(plan.responseBytes == 256 << 20 && plan.redisBufferBytes == 256 << 20)
    }

    @Test(arguments: [(1 << 30, 512 << 20), (400 << 20, 200 << 20), (64 << 20, 176 << 20)])
    func `the pools of a small machine add up to its budget`(machineBytes: Int, budget: Int) throws {
        let plan = try plan(machineBytes: machineBytes)
        let sum = (128 << 20) + plan.requestBytes + plan.responseBytes + plan.backupBytes
        #expect(plan.totalBytes == budget && (budget - 3...budget).contains(sum))
    }

    @Test func `the setting takes precedence over the machine`() throws {
        let plan = try plan(#"{"memory_bytes": 8589934592}"#, machineBytes: 1 << 30)
        #expect(plan.totalBytes == 8 << 30 && plan.responseBytes > 1 << 30)
    }

    @Test func `a budget below the minimum is rejected`() throws {
        let limits = ("nodes.0.limits", #"{"memory_bytes": 184549375}"#)
        let problems = Fixture.problems(try Fixture.changed([limits]))
        #expect(problems.map(\.path) == ["$.nodes[0].limits.memory_bytes"])
        #expect(problems.first?.message.hasSuffix("use at least 184549376") == true)
        let redis = ("nodes.0.redis", #"[{"listen": "127.0.0.1:6399"}]"#)
        let withRedis = Fixture.problems(try Fixture.changed([limits, redis]))
        #expect(withRedis.first?.message.hasSuffix("use at least \(656 << 20)") == true)
    }
}
