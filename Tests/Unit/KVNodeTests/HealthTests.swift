import KVProtocols
import Testing

@testable import KVNode

@Suite struct HealthTests {
    @Test func aRequestedHeartbeatIntervalIsClampedBetweenAMinimumAndTheDefault() {
        #expect(HeartbeatExchange.interval(configured: 500, requested: nil) == 500)
        #expect(HeartbeatExchange.interval(configured: 500, requested: 100) == 100)
        for wanted in [Int.min, -1, 0, 1] {
            #expect(HeartbeatExchange.interval(configured: 500, requested: wanted) == 50)
        }
        #expect(HeartbeatExchange.interval(configured: 500, requested: .max) == 500)
        #expect(HeartbeatExchange.interval(configured: 20, requested: 100) == 20)
    }

    private let failure = StorageError(.poisoned, "fsync failed before")

    @Test(arguments: [StorageError.Code.full, .readOnly])
    func `a full or read-only disk degrades a node but is not a failure`(_ code: StorageError.Code) {
        let limited = Heartbeat.Health(failure: nil, degradation: StorageError(code, "nothing can be written"))
        #expect(limited.ok)
        #expect(limited.reasons == ["storage is degraded: \(code.rawValue): nothing can be written"])
        let failed = Heartbeat.Health(failure: failure, degradation: StorageError(code, "nothing can be written"))
        #expect(!failed.ok)
        #expect(failed.reasons.count == 2)
    }

    @Test func `failed storage or a failed flush is a failure`() {
        #expect(Heartbeat.Health(failure: nil, degradation: nil) == Heartbeat.Health(ok: true))
        #expect(!Heartbeat.Health(failure: failure, degradation: nil).ok)
        #expect(!Heartbeat.Health(failure: nil, degradation: StorageError(.io, "a flush failed")).ok)
    }
}
