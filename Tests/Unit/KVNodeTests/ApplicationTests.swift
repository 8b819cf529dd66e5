import Dispatch
import KVProtocols
import KVReplication
import KVSystem
import KVPeers
import Synchronization
import Testing

@testable import KVNode
@testable import KVStorage

@Suite(.timeLimit(.minutes(1))) struct ApplicationTests {
    private struct NoThread: Error {}

    enum Ending: CaseIterable {
        case crash, shutdown, timeout
    }

    @Test(arguments: Ending.allCases) func `only a failed leader is reported as lost`(ending: Ending) throws {
        let (node, leader) = (try SteppedCore(members: [2]), NodeID(2))
        node.core.turn([.peer(.connected(leader))])
        var events: [String] = []
        node.core.applicationCalls.call(
            SteppedCore.partition, [1], timeout: 1_000, completion: { events.append("\($0)") },
            onLeaderLoss: { events.append("lost") })
        if ending == .shutdown { node.core.turn([.peer(.received(from: leader, [PeerNotice.leaving.message]))]) }
        if ending == .timeout { node.skip(1_000) } else { node.core.turn([.peer(.disconnected(leader))]) }
        #expect(events == (ending == .crash ? ["lost", "unknown"] : ["unknown"]))
    }

    @Test func `cancellation affects only one job of a worker thread`() throws {
        let (gate, finished) = (DispatchSemaphore(value: 0), DispatchSemaphore(value: 0))
        let worker = try ApplicationWorker(SteppedCore.partition, clock: .system) { _ in finished.signal() }
        defer { worker.stop() }
        var isCancelled: [Bool] = []
        let job: (any PartitionReader) -> Void = { reader in
            gate.wait()
            isCancelled.append((try? reader.read([])) == nil)
        }
        let cancels = [worker.run(job) {}, worker.run(job) {}]
        cancels[0]()
        for _ in cancels {
            gate.signal()
            finished.wait()
        }
        #expect(isCancelled == [true, false])
    }

    @Test func `work does not run on the event loop if no thread can be started`() throws {
        let node = try SteppedCore()
        let host = node.makeHost { _ in }
        host.makeWorker = { _, _, _ in throw NoThread() }
        var events: [String] = []
        host.offload({ _ in events.append("work") }, then: { events.append("completion") })
        #expect(events == ["completion"])
    }

    @Test func `a large transaction has a longer timeout`() {
        #expect(LeadershipHost.timeout(of: .all(.put("a", bytes: 1))) == 10_000)
        #expect(LeadershipHost.timeout(of: .all(.put("a", bytes: 250_000), .put("b", bytes: 250_000))) == 11_000)
    }
}
