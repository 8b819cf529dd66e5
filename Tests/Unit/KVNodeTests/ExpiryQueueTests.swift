import KVProtocols
import Testing

@testable import KVNode

@Suite struct ExpiryQueueTests {
    private let queue = ExpiryQueue(capacity: 16)

    private func store(_ name: String, expiresAt: UInt64, value: [UInt8]? = []) {
        let key = Key(unchecked: Array(name.utf8))
        queue.update(key, Record(key: key, version: .zero, value: value, expiresAt: expiresAt))
    }

    private func expired(at time: UInt64) -> [String] {
        var names: [String] = []
        while let slot = queue.takeExpired(at: time, limit: 100) {
            names += slot.map { String(decoding: $0.key.bytes, as: UTF8.self) }
        }
        return names
    }

    @Test func aFullQueueKeepsTheKeysThatExpireFirst() {
        for index in 0..<100 as Range<UInt64> { store("session \(index)", expiresAt: 1_000_000 + 100 * index) }
        store("lock", expiresAt: 5_000)
        #expect(expired(at: 4_999) == [])
        #expect(expired(at: 5_100) == ["lock"])
        #expect(expired(at: 2_000_000) == ["lock"] + (0..<14).map { "session \($0)" })
    }

    @Test func keysThatExpireTogetherAreReturnedInBatches() {
        for name in ["a", "b", "c", "d", "e", "f"] { store(name, expiresAt: 500) }
        #expect(queue.takeExpired(at: 1_000, limit: 2)?.count == 2)
        store("c", expiresAt: 500, value: nil)
        store("d", expiresAt: 900_000)
        store("e", expiresAt: 500)
        #expect(expired(at: 1_000) == ["e", "f"])
        #expect(expired(at: 2_000) == ["a", "b", "e", "f"])
    }

    @Test func renewalsFreeTheMemoryOfEarlierSlots() {
        let large = ExpiryQueue()
        // Each round renews all keys but one.
        for round in 1...50 {
            for number in round...500 {
                let key = Key(unchecked: Array("\(number)".utf8))
                large.update(key, Record(key: key, version: .zero, value: [], expiresAt: UInt64(round) * 1_000))
            }
        }
        let reserved: Int = large.slots.values.reduce(0) { $0 + $1.capacity }
        #expect(large.slots.count == 50)
        #expect(reserved < 4_000)
    }

    @Test func aKeyIsRetriedUntilItsRecordIsReplaced() {
        for name in ["deleted", "renewed", "stuck"] { store(name, expiresAt: 500) }
        store("renewed", expiresAt: 900_000)
        #expect(expired(at: 1_000) == ["deleted", "stuck"])
        store("deleted", expiresAt: 500, value: nil)
        let retried = (2..<100 as Range<UInt64>).flatMap { expired(at: $0 * 1_000) }
        #expect(retried == Array(repeating: "stuck", count: ExpiryQueue.maximumRetries))
    }
}
