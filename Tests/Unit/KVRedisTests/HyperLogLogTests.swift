import KVProtocols
import Testing

@testable import KVRedisCommands

/// The expected bytes and counts come from redis-server 7.0.15.
@Suite struct HyperLogLogTests {
    private static let header: Bytes = Array("HYLL".utf8) + [1] + Bytes(repeating: 0, count: 10) + [0x80]

    let redis = MemoryDatabase()

    private func set(_ value: Bytes) { redis.run([Array("set".utf8), [0x68], value]) }

    @Test func aSparseValueHasTheSameBytesAsInRedis() {
        #expect(redis("pfadd", "h", "a", "", "a longer element") == .integer(1))
        #expect(redis("get", "h") == .bulk(Self.header + [67, 244, 128, 83, 59, 132, 90, 115, 132, 78, 87]))
        #expect(redis("pfadd", "h", "a") == .integer(0) && redis.writes == 0)
        #expect(redis("pfcount", "h") == .integer(3) && redis.writes == 0)
    }

    @Test func aLargeValueBecomesDenseAndKeepsItsExpiry() {
        redis.expectTranscript("pfadd h => :1\npfadd m 7\nexpire h 9\nexpire m 8")
        redis.run(BudgetCases.arguments(of: "pfadd h MANY(#)", repetitions: 3_000))
        redis.expectTranscript(
            """
            strlen h => :12304
            pfcount h => :3005
            pfmerge m h none
            pfcount m none => :3005
            ttl h => :9
            ttl m => :8
            """)
    }

    @Test func runsOfEqualRegistersSurviveAMerge() {
        let value = Self.header + [0x83, 0x80, 0x3F, 0xFC, 0x7F, 0xB8, 0x84]
        set(value)
        redis("pfmerge", "m", "h")
        #expect(redis("get", "m") == .bulk(value))
    }

    @Test func aCachedCountIsUsedUntilTheValueChanges() {
        set(Self.header.prefix(8) + [5, 1, 0, 0, 0, 0, 0, 0, 0x7F, 0xFF])
        redis.expectTranscript("pfcount h => :261\npfcount h h => :0\npfadd h a\npfcount h => :1")
    }

    @Test func corruptValuesAreReported() {
        for body: Bytes in [[], [0x7F], [0x7F, 0xFE], [0x7F, 0xFE, 0x81], [0x7F, 0xFF, 0x00]] {
            set(Self.header + body)
            redis.expectTranscript("pfadd h a => !INVALIDOBJ\npfcount h => !INVALIDOBJ\npfmerge m h => !INVALIDOBJ")
        }
        for value in [Array(Self.header.dropLast()), Array("HYLL".utf8) + Bytes(repeating: 0, count: 99)] {
            set(value)
            redis.expectTranscript("pfcount h => !WRONGTYPE Key is not a valid HyperLogLog")
        }
        // No hash gives a register the value 63.
        var saturated = Self.header + Bytes(repeating: 0xFF, count: 12_288)
        saturated[4] = 0
        set(saturated)
        redis.expectTranscript("pfadd h a => :0\npfcount h => :\(Int64.max)")
    }
}
