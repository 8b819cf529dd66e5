import KVOperations
import KVProtocols
import Testing

@testable import KVNode

@Suite struct ExpirationLogTests {
    @Test func taggedKeysThatDoNotFitAreCountedAsDropped() throws {
        let (log, name) = (ExpirationLog(), String(repeating: "k", count: 300))
        let value = [UInt8](repeating: 1, count: 64 << 10)
        let (tagged, plain) = (try Key("{a}" + name), try Key(name))
        for _ in 0..<600 {
            for key in [tagged, plain] { log.add(Expiration(key: key, expiresAt: 1, valuePrefix: value), now: 0) }
        }
        #expect(log.droppedCount > 0)
        #expect(log.take(Array("{a}".utf8)).count == 600 - Int(log.droppedCount))
    }
}
