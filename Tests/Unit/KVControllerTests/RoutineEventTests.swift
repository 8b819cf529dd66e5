import KVDocuments
import Testing

@testable import KVController

@Suite struct RoutineEventTests {
    @Test func `routine actions displace only each other, also across a restart`() {
        var (log, stored) = (EventLog(), [UInt64: [ClusterEvent]]())
        for number in 0..<3_000 {
            let action = number < 1_000 ? "token.add" : "keys.delete_prefix"
            let audit = ClusterEvent.Audit(id: "\(number)", time: "", action: action, client: "", outcome: "ok")
            _ = log.append(.audit, .info, "", node: nil, audit: audit, wall: 0)
            guard number % 50 == 49 else { continue }
            for segment in log.dirtySegments { stored[segment] = log.events(inSegment: segment) }
            log.markStored(log.dirtySegments)
        }
        #expect(log.events.map(\.id) == Array(1...1_000) + Array(2_801...3_000))
        #expect(EventLog(stored: stored.values.flatMap { $0 }).events == log.events)
    }
}
