import KVProtocols
import Testing

@testable import kv

@Suite struct SlotBufferTests {
    @Test func `entries survive the reuse of blocks in a full buffer`() throws {
        var buffer = SlotBuffer()
        var expected = [[ImportEntry]](repeating: [], count: 500)
        var flushes = 0
        for number in 0..<4_000 {
            let value = [UInt8](repeating: UInt8(number % 251), count: number * 37 % 32_000)
            let entry = ImportEntry(key: try Key("k\(number)"), value: value, expiresAt: UInt64(number))
            buffer.add(entry, to: number % 500)
            expected[number % 500].append(entry)
            while buffer.isFull {
                let isEqual = buffer.take(flushes % 500) == expected[flushes % 500]
                try #require(isEqual)
                expected[flushes % 500] = []
                flushes += 1
            }
        }
        #expect(flushes > 100)
    }
}
