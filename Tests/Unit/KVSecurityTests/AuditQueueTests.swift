import KVProtocols
import KVSecurity
import Testing

@Suite struct AuditQueueTests {
    private func kept(of actions: [String]) -> [Int] {
        let trail = AuditTrail()
        for (number, action) in actions.enumerated() {
            trail.enqueue(
                AuditRecord(
                    id: "\(number)", timeMs: 0, action: action, target: "", token: nil, client: "", via: nil,
                    outcome: "ok"))
        }
        var numbers: [Int] = []
        while let batch = trail.nextBatch {
            numbers += batch.map { Int($0.id)! }
            trail.removeDelivered(batch)
        }
        return numbers
    }

    @Test func `a full queue drops routine records first, and otherwise the oldest`() {
        let flood = Array(repeating: "keys.delete_prefix", count: 1_500)
        #expect(kept(of: ["token.add"] + flood + ["token.revoke"]) == [0] + Array(503...1_501))
        #expect(kept(of: Array(repeating: "token.add", count: 1_002)) == Array(2...1_001))
    }
}
