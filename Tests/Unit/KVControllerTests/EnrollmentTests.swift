import Foundation
import KVDocuments
import KVProtocols
import Testing

@testable import KVController

@Suite struct EnrollmentTests {
    private func invite(_ cluster: CoreCluster, _ name: String = "extra") throws -> JoinTicket {
        let id = try cluster.core.invite(name, seconds: 5).invitation.flatMap { UInt64($0) }
        return JoinTicket(cluster: cluster.core.clusterID, invitation: try #require(id))
    }

    private func add(_ ticket: JoinTicket, to cluster: inout CoreCluster) {
        var node = FakeCluster.process("extra", 4)
        node.adjust = { $0.ticket = ticket }
        cluster.fake.nodes.append(node)
    }

    private func token(_ number: Int, prefix: String = "") -> TokenLedger.Token {
        .init(name: "t\(number)", sha256: SHA256.hexDigest(Array("\(number)".utf8)), rights: "admin", prefix: prefix)
    }

    private func send(_ ledger: TokenLedger, from index: Int, _ cluster: CoreCluster) throws -> HeartbeatReply {
        var heartbeat = cluster.heartbeat(index)
        heartbeat.tokens = TokenReport(digest: ledger.digest, saved: true, ledger: ledger)
        return try cluster.core.heartbeat(heartbeat)
    }

    @Test(arguments: ["expired", "withdrawn", "replaced", "another cluster"])
    func aBadTicketChangesNothing(problem: String) throws {
        var cluster = try CoreCluster()
        var ticket = try invite(cluster)
        switch problem {
        case "expired": try cluster.run(5000)
        case "withdrawn": try cluster.core.remove("extra")
        case "replaced": _ = try invite(cluster)
        default: ticket.cluster += 1
        }
        add(ticket, to: &cluster)
        let before = cluster.core.view.state
        let reply = try send(TokenLedger(tokens: [token(1)]), from: 4, cluster)
        #expect(reply.verdict == .refused && reply.reason.contains(problem) && reply.tokens == nil)
        #expect(cluster.core.view.state == before)
        #expect(try send(TokenLedger(), from: 0, cluster).tokens == nil)
    }

    @Test(arguments: [false, true]) func aJoinedNodeSurvivesRecoveryUntilItIsRemoved(isDown: Bool) throws {
        var cluster = try CoreCluster()
        add(try invite(cluster), to: &cluster)
        try cluster.run(15_000)
        let id = cluster.fake.nodes[4].id
        try cluster.loseController()
        cluster.fake.nodes[4].isUp = false
        try cluster.run(1000)
        try cluster.core.beginRecovery(RecoveryRequest(isDryRun: true))
        try cluster.run(1000)
        #expect(try cluster.core.pollRecovery() == nil, "the round must wait for the joined node")
        cluster.core.cancelRecovery()
        cluster.fake.nodes[4].isUp = !isDown
        try cluster.core.beginRecovery(RecoveryRequest())
        try cluster.run(4000)
        _ = try cluster.core.pollRecovery()
        try cluster.run(1000)
        let result = try cluster.core.pollRecovery()
        #expect(result?.nodes.first { $0.name == "extra" }?.state == (isDown ? .silent : .responded))
        cluster.fake.nodes[4].isUp = true
        try cluster.run(15_000)
        #expect(cluster.core.health().nodes.up == 5 && cluster.fake.nodes[4].id == id)

        try cluster.core.remove("extra")
        try cluster.run(15_000)
        cluster.fake.nodes[4].empty(incarnation: 99)
        #expect(try cluster.core.heartbeat(cluster.heartbeat(4)).reason.contains("already used"))
    }

    @Test func invitationsAreBounded() throws {
        var cluster = try CoreCluster()
        for number in 0..<256 { _ = try invite(cluster, "n\(number)") }
        #expect(throws: ControllerError.self) { try invite(cluster) }
        try cluster.run(5000)
        _ = try invite(cluster)
        #expect(cluster.core.view.state.invitations?.count == 257, "the expired ones are remembered")
        for number in 256..<1_010 {
            _ = try invite(cluster, "n\(number)")
            try cluster.core.remove("n\(number)")
        }
        #expect(cluster.core.view.state.invitations?.count == 1_002)
    }

    @Test func aFullLedgerStillAcceptsRevocations() throws {
        let cluster = try CoreCluster()
        let tokens = (0..<200).map { token($0, prefix: String(repeating: "\u{1}", count: 480)) }
        let full = TokenLedger(tokens: Array(tokens.prefix(173)))
        #expect(try JSONEncoder().encode(full).count <= full.encodedBytes)
        #expect(try send(full, from: 0, cluster).tokens == nil)
        #expect(try cluster.core.tokens().lagging == ["worker2", "worker3", "worker4"])
        #expect(throws: ControllerError.self) { try cluster.core.replaceToken("t199", with: tokens[199]) }
        #expect(try send(TokenLedger(tokens: tokens).revoking("t0"), from: 1, cluster).tokens == full.revoking("t0"))
        #expect(try cluster.core.replaceToken("t1", with: nil).tokens.count == 171)
    }

    @Test func withoutAMapOnlyConfiguredNodesAddTokens() throws {
        var cluster = try CoreCluster()
        add(try invite(cluster), to: &cluster)
        try cluster.run(3000)
        try cluster.loseController()
        #expect(try send(TokenLedger(tokens: [token(1)]), from: 4, cluster).tokens == nil)
        _ = try send(TokenLedger(tokens: [token(2)]), from: 0, cluster)
        #expect(try send(TokenLedger(), from: 1, cluster).tokens == TokenLedger(tokens: [token(2)]))
    }

    @Test func aRestoreKeepsTheRevocationsOfBothSides() throws {
        let cluster = try CoreCluster()
        _ = try send(TokenLedger(tokens: [token(1), token(2), token(3)]).revoking("t2"), from: 0, cluster)
        let backup = TokenLedger(tokens: [token(1), token(2), token(4)]).revoking("t1")
        #expect(try cluster.core.restoreTokens(backup).tokens.map(\.name) == ["t3", "t4"])
        let lockout = TokenLedger(revoked: [token(3).fingerprint, token(4).fingerprint])
        #expect(throws: ControllerError.self) { try cluster.core.restoreTokens(lockout) }
        #expect(cluster.core.view.state.tokens?.tokens == [token(3), token(4)])
    }

    @Test func onlyMembersAddAuditEventsAndEachOnce() throws {
        var cluster = try CoreCluster()
        add(JoinTicket(cluster: cluster.core.clusterID, invitation: 1), to: &cluster)
        for index in [4, 0, 0] {
            var heartbeat = cluster.heartbeat(index)
            heartbeat.audit = [
                AuditRecord(
                    id: "\(index)", timeMs: .max, action: "a", target: String(repeating: "x", count: 999), token: "t",
                    client: "c", via: nil, outcome: "ok")
            ]
            #expect(try cluster.core.heartbeat(heartbeat).audited == (index == 0 ? true : nil))
        }
        let audits = cluster.core.events().events.compactMap(\.audit)
        #expect(audits.map(\.id) == ["0"] && audits.first?.target?.count == AuditRecord.maximumLength)
    }
}
