import KVProtocols
import Testing

@testable import KVServer

@Suite struct RolloutGateTests {
    private let gate = RolloutGate(nextNode: "kv-0", heartbeatInterval: .seconds(1))
    private let start = ContinuousClock.now

    private func reply(
        at seconds: Int, obstacle: String? = nil, node: UInt32 = 1, verdict: HeartbeatReply.Verdict = .welcome
    ) {
        var reply = HeartbeatReply(verdict: verdict, cluster: 1, node: NodeID(node))
        reply.rollout = RolloutQuery.Status(obstacle: obstacle)
        gate.update(reply, at: start + .seconds(seconds))
    }

    @Test func `the gate opens after two obstacle-free heartbeat intervals, and stays open until removal`() {
        reply(at: 0)
        reply(at: 1, obstacle: "lagging")
        #expect(gate.obstacle == "lagging")
        for second in [2, 3] { reply(at: second) }
        #expect(gate.obstacle != nil)
        reply(at: 4)
        #expect(gate.obstacle == nil)
        gate.update(HeartbeatReply(verdict: .welcome, cluster: 1, node: NodeID(1)), at: start + .seconds(5))
        #expect(gate.obstacle == nil)
        reply(at: 6, obstacle: "being removed")
        #expect(gate.obstacle == "being removed")
    }

    @Test(arguments: [HeartbeatReply.Verdict.welcome, .newIdentity, .refused])
    func `the gate closes when the node loses its ID`(verdict: HeartbeatReply.Verdict) {
        for second in [0, 2] { reply(at: second) }
        #expect(gate.obstacle == nil)
        reply(at: 3, node: verdict == .welcome ? 2 : 1, verdict: verdict)
        #expect(gate.obstacle != nil)
    }
}
