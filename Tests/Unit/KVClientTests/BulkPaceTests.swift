import NIOHTTP1
import Testing

@testable import KVClient

@Suite struct BulkPaceTests {
    @Test func `one busy node slows all batches for a second, although the other nodes are idle`() {
        let pace = BulkPace()
        let idle = ServerResponse(status: 200, body: [], headers: [:])
        pace.record(idle, at: 5_000)
        #expect(pace.concurrency(at: 5_000) == 8)
        pace.record(ServerResponse(status: 200, body: [], headers: ["KV-Busy": "true"]), at: 5_000)
        pace.record(idle, at: 5_500)
        #expect(pace.concurrency(at: 5_999) == 1)
        #expect(pace.concurrency(at: 6_000) == 8)
    }
}
