import KVProtocols
import Testing

@testable import KVConfiguration

@Suite struct CorruptTextTests {
    @Test(arguments: UInt64(1)...8)
    func `a corrupt configuration is rejected or parsed, and never traps`(seed: UInt64) {
        var generator = SplitMix64(seed: seed)
        let pieces = [
            "{", "}", "[", "]", "\"", ",", ":", "-1", "1e9", "99999999999999999999", "null", "\\u", "é", "true",
        ]
        for _ in 0..<250 {
            var bytes = Array(Fixture.minimal.utf8)
            for _ in 0..<Int.random(in: 1...4, using: &generator) {
                let start = Int.random(in: 0..<bytes.count, using: &generator)
                let end = min(bytes.count, start + Int.random(in: 0...6, using: &generator))
                let piece = pieces.randomElement(using: &generator) ?? ""
                bytes.replaceSubrange(start..<end, with: Array(piece.utf8))
            }
            let text = String(decoding: bytes, as: UTF8.self)
            do throws(ConfigurationProblems) {
                let cluster = try Fixture.load(text)
                let again = try? Fixture.load(cluster.json)
                #expect(again == cluster, "seed \(seed)")
            } catch {
                #expect(!error.problems.isEmpty && !error.description.isEmpty, "seed \(seed)")
            }
        }
    }
}
