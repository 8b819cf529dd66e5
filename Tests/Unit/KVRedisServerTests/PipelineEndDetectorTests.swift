import Testing

@testable import KVRedisServer

@Suite struct PipelineEndDetectorTests {
    /// The verdict and its tick, for a client that sends these bytes in each tick, in turn.
    private func outcome(_ input: [(bytes: Int, isWhole: Bool)]) -> (PipelineEndDetector.Status, Int) {
        var end = PipelineEndDetector()
        for tick in 1...1_000 {
            let (bytes, isWhole) = input[tick % input.count]
            end.recordInput(bytes: bytes)
            if case let verdict = end.tick(isBetweenCommands: isWhole), verdict != .pending { return (verdict, tick) }
        }
        return (.pending, 0)
    }

    @Test func silenceEndsAPipeline() { #expect(outcome([(0, true)]) == (.ended, 5)) }

    @Test func aMultiplexingClientIsTreatedAsHavingEndedItsPipeline() {
        #expect(outcome([(100, true)]) == (.ended, 25))
    }

    @Test func aPauseBetweenTwoCommandsDoesNotEndAPipeline() {
        #expect(outcome([(65_536, true), (0, true), (0, true)]) == (.timedOut, 300))
        #expect(outcome([(1_448, false), (1_448, true)]) == (.timedOut, 300))
    }

    @Test func repliesAreHeldForALimitedTimeAndSize() {
        var end = PipelineEndDetector()
        #expect(end.shouldHoldReplies(replyBytes: 100) && !end.shouldHoldReplies(replyBytes: 4 << 20))
        for _ in 0..<50 { _ = end.tick(isBetweenCommands: false) }
        #expect(!end.shouldHoldReplies(replyBytes: 100))
    }
}
