import KVProtocols
import KVReplication
import KVSystem
import KVPeers
import Synchronization
import Testing

@testable import KVNode

@Suite struct BackupScanTests {
    private func start(_ id: UInt64, as cursor: BackupCursor, at node: SteppedCore) -> Bool {
        let isBusy = Mutex<Bool?>(nil)
        let request = PeerRequest.backup(SteppedCore.partition, BackupRequest(id: id, prefix: [], cursor: cursor))
        node.core.peerRequests.sendRequest(NodeID(1), request, deadline: .max) { reply in
            if case .backup(let step)? = reply { isBusy.withLock { $0 = step.state == .busy } }
        }
        return isBusy.withLock { $0 } == false
    }

    @Test func `a read-only token gets half of the scans`() throws {
        let node = try SteppedCore()
        #expect(node.outcome(of: .put("a", bytes: 1))?.isApplied == true)
        #expect((1...8).count { start($0, as: .startForReader(token: "a"), at: node) } == 4)
        #expect(node.core.report().backupScanCount == 4)
        #expect((11...18).count { start($0, as: .startForReader(token: "b"), at: node) } == 4)
        #expect(start(21, as: .startForWriter, at: node))
        #expect(node.core.report().backupScanCount == 8)
    }

    @Test func `a backup page has a long deadline to allow for slow links`() async {
        let earliest = Clocks.monotonicMilliseconds() + 30_000
        let reply = await Node.collectBackupPage(BackupRequest(id: 1, prefix: [], cursor: nil)) { _, deadline in
            .backup(BackupReply(deadline >= earliest ? .complete : .lost))
        }
        #expect(reply.state == .complete)
    }
}
