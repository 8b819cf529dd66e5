import KVProtocols
import KVReplication
import KVPeers
import Testing

@testable import KVNode

extension ClusterMap {
    static func of(_ partitions: [Membership]) -> ClusterMap {
        ClusterMap(cluster: 7, name: "test", epoch: 1, policy: .standard, nodes: [], partitions: partitions)
    }
}

/// Node 4 routes to a partition whose replicas are nodes 1 to 3.
@Suite struct RouterTests {
    private struct View: RoutingView {
        var now: UInt64 = 0
        let me = NodeID(4)
        var map: ClusterMap? = .of([Membership(initial: [NodeID(1), NodeID(2), NodeID(3)])])
        var role = Router.Role.nonMember
        var connected: Set<UInt32> = [1, 2, 3]

        func role(in partition: PartitionID) -> Router.Role { role }
        func isConnected(_ node: NodeID) -> Bool { connected.contains(node.rawValue) }
        func acceptsOperations(_ node: NodeID) -> Bool { true }
    }

    private let get = Operation.get(Key(unchecked: [1]))
    private let write = Operation.increment(Key(unchecked: [1]), by: 1)
    private var router = Router(partitions: 1)
    private var view = View()

    @discardableResult
    private mutating func route(_ id: UInt64, _ operation: Operation) -> Router.Route {
        let pending = PendingOperation(
            partition: PartitionID(0), operation: operation, begunAt: 0, deadline: 1_000, origin: .client { _ in },
            stage: .inStateMachine)
        return router.route(id, pending, in: view)
    }

    @Test mutating func rejectedWriteFollowsTheLeaderHint() throws {
        route(1, write)
        #expect(router.finish(1, .rejected(.notLeader(leader: NodeID(3))), from: NodeID(1), in: view) == nil)
        view.now = 10
        let retry = try #require(router.takeRetries(now: 10).first)
        let expected = Router.Route.forward(.operation(PartitionID(0), write, timeoutMilliseconds: 990), to: NodeID(3))
        #expect(router.route(1, retry.operation, in: view) == expected)
        #expect(router.finish(1, .absent, from: NodeID(1), in: view) == nil)
        #expect(router.finish(1, .absent, from: NodeID(3), in: view)?.outcome == .absent)
    }

    @Test mutating func brokenLinkRetriesReadsButNotWrites() {
        route(1, write)
        route(2, get)
        view.connected.remove(1)
        #expect(router.checkInvariants(in: view).count == 2)
        #expect(router.peerDisconnected(NodeID(1), in: view).map(\.outcome) == [.unknown(acked: 0, required: 2)])
        #expect(router.checkInvariants(in: view) == [])
        #expect(router.takeRetries(now: 10).map(\.id) == [2])
    }

    @Test mutating func nodeWithoutAReplicaReportsAMissingQuorum() {
        view.connected = [3]
        route(1, get)
        view.now = 1_000
        let ending = router.finish(1, .rejected(.notLeader(leader: nil)), from: NodeID(3), in: view)
        #expect(ending?.outcome == .rejected(.noQuorum(reachable: 1, required: 2)))
    }

    @Test mutating func writeThatTimesOutIsUnknownOnlyIfItReachedAStateMachine() {
        view.role = .leader
        #expect([route(1, write), route(2, write)] == [.local, .local])
        router.setStage(1, isPrefetching: true)
        #expect(router.timeOut(1, in: view)?.outcome == .rejected(.timeout))
        #expect(router.timeOut(2, in: view)?.outcome == .unknown(acked: 0, required: 2))
    }

    @Test func requestIDsOfARestartedNodeAreNew() {
        struct NoLinks: PeerLinks { func send(_ messages: [PeerMessage], to node: NodeID) {} }
        let ids = (1...3).map { Peers(links: NoLinks(), boot: $0) }.flatMap { peers in
            (0..<100).map { _ in peers.newID() }
        }
        #expect(Set(ids).subtracting([PeerNotice.requestID]).count == 300)
    }
}
