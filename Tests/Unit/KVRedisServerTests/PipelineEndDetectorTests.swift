import Testing

@testable import KVRedisServer

@Suite struct PipelineEndDetectorTests {
    /// The verdict and its tick, for a client that sends these bytes in each tick, in turn.
    private func outcome(_ input: [(bytes: Int, isWhole: Bool)]) -> (PipelineEndDetector.Status, Int) {
        var end = PipelineEndDetector()
        for tick in 1...1_000 {
            let (bytes, isWhole) = input[tick % input.count]
            end.noteInput(bytes: bytes)
            if case let verdict = end.tick(isBetweenCommands: isWhole), verdict != .pending { return (verdict, tick) }
        }
        return (.pending, 0)
    }

    @Test func silenceEndsAPipeline() { #expect(outcome([(0, true)]) == (.reached, 5)) }

    @Test func aClientThatMultiplexesIsServedAgain() { #expect(outcome([(100, true)]) == (.reached, 25)) }

    @Test func aPauseBetweenTwoCommandsIsNotTheEnd() {
        #expect(outcome([(65_536, true), (0, true), (0, true)]) == (.overdue, 300))
        #expect(outcome([(1_448, false), (1_448, true)]) == (.overdue, 300))
    }

    @Test func repliesAreHeldForALimitedTimeAndSize() {
        var end = PipelineEndDetector()
        #expect(end.holds(replyBytes: 100) && !end.holds(replyBytes: 4 << 20))
        for _ in 0..<50 { _ = end.tick(isBetweenCommands: false) }
        #expect(!end.holds(replyBytes: 100))
    }
}
