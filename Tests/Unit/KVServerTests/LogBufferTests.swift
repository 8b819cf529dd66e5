import Testing

@testable import KVServer

@Suite struct LogBufferTests {
    /// Every sequence of six lines. A line's bytes are its position.
    @Test func `the buffer keeps its limit and order, counts dropped lines, and drops audit lines last`() {
        let kinds = [(1, false), (4, false), (2, true), (5, true)]
        for choice in 0..<1 << 12 {
            let lines = (0..<6).map { kinds[choice >> (2 * $0) & 3] }
            var (buffer, dropped) = (LogBuffer(capacityBytes: 10), 0)
            var (auditBytes, fitting) = (0, [Int]())
            for (index, (length, isAudit)) in lines.enumerated() {
                dropped += buffer.append([UInt8](repeating: UInt8(index), count: length), isAudit: isAudit)
                guard isAudit, auditBytes + length <= 10 else { continue }
                auditBytes += length
                fitting.append(index)
            }
            let kept = buffer.takeAll()
            let positions = kept.map { Int($0[0]) }
            #expect(kept.joined().count <= 10 && kept.count + dropped == lines.count, "\(lines)")
            #expect(positions == positions.sorted() && positions.filter { lines[$0].1 } == fitting, "\(lines)")
            #expect((dropped == 0) == (lines.map(\.0).reduce(0, +) <= 10), "\(lines)")
            #expect(buffer.isEmpty && buffer.append([UInt8](repeating: 0, count: 10), isAudit: false) == 0)
        }
    }
}
