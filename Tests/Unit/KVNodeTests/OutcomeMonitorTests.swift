import KVProtocols
import KVReplication
import Testing

@testable import KVNode

@Suite struct OutcomeMonitorTests {
    /// The causes that a healthy leader records for a put that ends with this outcome at its deadline.
    private func causes(
        _ outcome: Outcome, timeout: UInt64 = 5_000, bytes: Int = 1, stage: PendingOperation.Stage = .inStateMachine,
        from responder: UInt32? = 1, rival: String = "other"
    ) throws -> [FailedRequests.Cause] {
        let node = try SteppedCore()
        let (monitor, now) = (node.core.operations.outcomeMonitor, node.core.context.now)
        let pending = ["key", rival].map {
            PendingOperation(
                partition: SteppedCore.partition, operation: .put($0, bytes: bytes), begunAt: now,
                deadline: now + timeout, origin: .client { _ in }, stage: stage)
        }
        node.run(for: timeout)
        monitor.countPendingWrites(in: pending)
        monitor.recordFailure(of: pending[0], outcome, from: responder.map { NodeID($0) })
        return monitor.report().map(\.cause)
    }

    @Test func `a timeout counts as a failure unless it is short or other writes have the same key`() throws {
        #expect(try causes(.rejected(.timeout)) == [.leader])
        #expect(try causes(.rejected(.timeout), timeout: 1_000) == [])
        #expect(try causes(.rejected(.timeout), bytes: 4_000_000) == [])
        #expect(try causes(.rejected(.timeout), rival: "key") == [])
        #expect(try causes(.rejected(.timeout), stage: .prefetching, rival: "key") == [.storage])
    }

    @Test func `overload and oversized transactions do not count as failures`() throws {
        #expect(try causes(.rejected(.overloaded)) == [])
        #expect(try causes(.rejected(.tooLarge)) == [])
        #expect(try causes(.rejected(.full)) == [.storage])
    }

    @Test func `a forwarded timeout counts as a failure only if the leader has not responded`() throws {
        #expect(try causes(.rejected(.timeout), stage: .forwarded(NodeID(2)), from: nil) == [.link])
        #expect(try causes(.rejected(.timeout), stage: .forwarded(NodeID(2)), from: 2) == [])
    }

    @Test func `a pause starts a new series of failures, and old series are dropped`() {
        var log = FailureLog()
        let source = FailureLog.SeriesKey(isWrite: true, cause: .link, node: NodeID(2))
        log.record(source, in: PartitionID(1), begunAt: 0, now: 5_000)
        log.record(source, in: PartitionID(2), begunAt: 9_000, now: 14_000)
        #expect(log.report(now: 14_000).map(\.sinceFirst) == [14_000])
        #expect(log.report(now: 14_000).map(\.partitions) == [[PartitionID(2)]])
        log.record(source, in: PartitionID(2), begunAt: 20_000, now: 21_000)
        #expect(log.report(now: 21_000).map(\.sinceFirst) == [1_000])
        #expect(log.report(now: 41_000) == [])
    }
}
