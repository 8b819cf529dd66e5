import KVClient
import NIOHTTP1
import Testing

@testable import KVServer

/// When a node gives up the data of a backend that was replaced.
@Suite struct BackendReplacementTests {
    private func obstacle(_ status: Int, _ body: String) -> String? {
        BackendReplacement.obstacle(in: ServerResponse(status: status, body: Array(body.utf8), headers: [:]))
    }

    @Test func `the controller decides whether the old data can be discarded`() {
        #expect(obstacle(200, #"{"dispensable":true}"#) == nil)
        #expect(obstacle(200, #"{"dispensable":false,"reason":"b lags behind"}"#) == "b lags behind")
        #expect(obstacle(200, #"{"dispensable":false}"#) != nil)
    }

    @Test func `the data is kept if the controller returns an error or an invalid response`() {
        #expect(
            obstacle(503, #"{"title":"Service Unavailable","code":"not_ready"}"#)?.contains("returned an error") == true
        )
        #expect(obstacle(502, "<html>") == "the controller returned an error (status 502)")
        #expect(obstacle(200, "<html>")?.contains("not a controller") == true)
    }

    // MARK: Waiting

    /// Waits with the test's own clock and responses. Each response takes a second.
    /// - Returns: the messages that were reported, and the number of responses until the wait ended.
    private func wait(_ responses: [String?], proof: Duration) async throws -> (told: [String], asked: Int) {
        var now = ContinuousClock.now
        var told: [String] = []
        var asked = 0
        try await BackendReplacement.awaitOtherReplicas(clearFor: proof) {
            now
        } obstacle: {
            asked += 1
            return asked <= responses.count ? responses[asked - 1] : nil
        } reportObstacle: {
            told.append($0)
        } sleepBetweenPolls: {
            now += .seconds(1)
            if asked > 100 { throw CancellationError() }
        }
        return (told, asked)
    }

    @Test func `the data is discarded after a long enough period without an obstacle`() async throws {
        let result = try await wait([], proof: .seconds(3))
        #expect(result.told == [])
        #expect(result.asked == 5, "more than three seconds lie between the first and the fifth")
    }

    @Test func `each obstacle is reported once and restarts the waiting period`() async throws {
        let result = try await wait(["x", "x", nil, nil, "y", nil, nil], proof: .seconds(3))
        #expect(result.told == ["x", "y"])
        #expect(result.asked == 10)
    }

    @Test func `the wait continues as long as the obstacle persists`() async {
        let responses = [String?](repeating: "x", count: 200)
        await #expect(throws: CancellationError.self) { try await wait(responses, proof: .zero) }
    }
}
