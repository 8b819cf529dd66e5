import KVProtocols
import KVRedisCommands
import Testing

@testable import KVRedisExecutor

@Suite struct DeduplicationTests {
    private static let hour: UInt64 = 3_600_000

    private let partition = FakePartition()

    @Test func theRecordHasAFixedFormat() throws {
        partition.addListener().run("INCR a", "GET b")
        #expect(partition.stored("!d/").map { "\($0)" } == ["{test}!d/a0/0"])
        let record = try #require(partition.records[partition.stored("!d/")[0]])
        let header: Bytes = [0xFF] + "kvredis".utf8 + [1, 18]
        let responses: [Bytes] = [[0, 4] + ":1\r\n".utf8, [0, 5] + "$-1\r\n".utf8]
        #expect(record.value == header + [1, 1] + responses.joined())
        #expect((record.expiresAt - partition.trueWall + 1_000) / Self.hour == 24)
    }

    @Test func batchesWithoutWritesLeaveNoRecord() {
        #expect(partition.addListener().run("GET a", "DEL a", "LPOP a") == "$-1 :0 $-1")
        #expect(partition.records.isEmpty)
    }

    @Test func aNewLeaderRespondsFromAMultipartRecord() {
        let (listener, value) = (partition.addListener(valueBytes: 4_096), String(repeating: "x", count: 4_000))
        listener.run("MSET a \(value) b \(value) c \(value)")
        listener.nextFates = [.responseLost]
        let result = listener.start("GETDEL a", "GETDEL b", "GETDEL c")
        partition.run { partition.stored("0/").isEmpty }
        #expect(partition.stored("!d/").count == 3)
        #expect(partition.records.values.allSatisfy { $0.value?.count ?? 0 <= 4_096 })
        partition.failOver()
        partition.run()
        #expect(result.text == Array(repeating: "$4000 \(value)", count: 3).joined(separator: " "))
        listener.run("SET a 1")
        #expect(partition.stored("!d/").count == 1)
    }

    @Test func aBatchIsUncertainIfAPartOfItsRecordIsMissing() {
        let listener = partition.addListener(valueBytes: 4_096)
        listener.run("SET a \(String(repeating: "x", count: 4_090))")
        listener.nextFates = [.responseLost]
        let result = listener.start("GET a", "INCR count")
        partition.run { partition.stored("!d/").count == 2 }
        partition.records[FakePartition.layout.deduplicationKey(listenerID: 0xA0, part: 1)] = nil
        partition.run(for: 1_000)
        #expect(result.text == "uncertain")
        #expect(listener.run("INCR count") == ":2")
    }

    @Test func aLateAttemptHasNoEffectAfterItsBatchGotAResponse() {
        let listener = partition.addListener()
        listener.nextFates = [.delayed]
        #expect(listener.run("LPOP queue") == "$-1")
        partition.addListener().run("LPUSH queue job")
        listener.deliverDelayed()
        #expect(listener.run("LLEN queue") == ":1")
    }

    @Test func anAbandonedBatchHasNoEffectAfterTheNextOne() {
        let listener = partition.addListener()
        listener.fate = .delayed
        #expect(listener.run("SET a 1") == "uncertain")
        listener.fate = .delivered
        #expect(listener.run("DEL a") == ":0")
        listener.deliverDelayed()
        #expect(listener.run("EXISTS a") == ":0")
    }

    @Test func aResentBatchSkipsItsCancelledRequests() {
        let listener = partition.addListener()
        listener.nextFates = [.delayed]
        let (first, second) = (listener.start("INCR a", "INCR a"), listener.start("INCRBY a 10"))
        partition.run(for: 5)
        first.cancel()
        partition.run()
        listener.deliverDelayed()
        #expect([first.text, second.text, listener.run("GET a")] == [nil, ":10", "$2 10"])
    }

    @Test func aLeaderWhoseClockIsADayAheadDoesNotRunABatchAgain() {
        let listener = partition.addListener()
        listener.nextFates = [.responseLost]
        let result = listener.start("INCR a")
        partition.run { !partition.records.isEmpty }
        partition.clockOffset = 25 * Self.hour
        partition.failOver()
        partition.run(for: 1_000)
        #expect(result.text == "uncertain")
        #expect(listener.run("INCR a") == ":2")
    }

    @Test func aResendSucceedsIfTheClocksDifferByLessThanHalfADay() {
        let listener = partition.addListener()
        (partition.clockOffset, listener.nextFates) = (11 * Self.hour, [.delayed])
        #expect(listener.run("INCR a") == ":1")
    }
}
