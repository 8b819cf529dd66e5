import KVRedisCommands
import Testing

@testable import KVRedisExecutor

/// Blocked commands with many keys.
@Suite struct WaitListTests {
    private var list = WaitList()

    private func id(_ number: UInt64) -> WaitList.ID { WaitList.ID(listenerID: 1, number: number) }

    private func targets(_ count: Int, keyBytes: Int = 0) -> [WaitList.Target] {
        (0..<count).map {
            WaitList.Target(database: 0, key: Bytes("\($0)".utf8) + Bytes(repeating: 0, count: keyBytes), type: .list)
        }
    }

    private mutating func add(_ number: UInt64, _ targets: [WaitList.Target], isReadOnly: Bool = false) -> Bool {
        (try? list.add(id(number), ticket: number, targets: targets, isReadOnly: isReadOnly)) != nil
    }

    @Test mutating func waitersWithManyKeysAreRemovedIncrementallyAndOthersImmediately() {
        let many = targets(3_000)
        #expect([add(1, many), add(2, many), add(3, many), add(4, targets(2))] == [true, true, true, true])
        func places(_ list: WaitList) -> Int { many.reduce(0) { $0 + list.waiterCount(for: $1, before: nil) } }
        _ = list.cancel([id(1), id(2)], now: 0)
        _ = list.cancel([id(3), id(4)], now: 0)
        #expect(places(list) == 9_000 - 4_096)
        #expect(list.abandonedWaiters(by: [], now: 0) == [id(2), id(3)])
        for now: UInt64 in [20, 40] { _ = list.cancel(list.abandonedWaiters(by: [], now: now), now: now) }
        #expect(places(list) == 0)
        #expect(list.isEmpty)
    }

    @Test mutating func aPartlyCancelledWaiterCanBeAddedAgain() {
        let many = targets(5_000)
        #expect([add(1, many)] == [true])
        _ = list.cancel([id(1)], now: 0)
        #expect([add(1, many)] == [true])
        #expect(list.abandonedWaiters(by: [], now: 60_000) == [])
        #expect(many.allSatisfy { list.waiterCount(for: $0, before: nil) == 1 })
    }

    @Test mutating func aCancelledWaiterForwardsOnlyTheWakeupsThatItReceived() {
        let keys = targets(3)
        #expect([add(1, keys), add(2, [keys[0]]), add(3, [keys[1]]), add(4, [keys[2]])] == [true, true, true, true])
        #expect(list.wake(keys[0], count: 1, now: 0) == [id(1)])
        #expect(list.wake(keys[2], count: 1, now: 0) == [])
        #expect(list.cancel([id(1)], now: 0) == [id(2), id(4)])
    }

    @Test mutating func aWakeupIsForwardedThroughAWaiterThatAnotherKeyHasWoken() {
        let keys = targets(2)
        #expect([add(1, [keys[0]]), add(2, keys), add(3, [keys[0]])] == [true, true, true])
        #expect(keys.flatMap { list.wake($0, count: 1, now: 0) } == [id(1), id(2)])
        #expect(list.cancel([id(1)], now: 0) == [])
        #expect(list.cancel([id(2)], now: 0) == [id(3)])
    }

    @Test(arguments: [(true, 32), (false, 96)]) mutating func memoryIsLimited(isReadOnly: Bool, mebibytes: UInt64) {
        let mebibyte = targets(16, keyBytes: 65_300)
        #expect((1...100).filter { add($0, mebibyte, isReadOnly: isReadOnly) } == Array(1...mebibytes))
        #expect(
            [add(101, mebibyte, isReadOnly: !isReadOnly), add(102, targets(20), isReadOnly: isReadOnly)] == [
                true, true,
            ])
        list.remove(id(1))
        _ = list.cancel([id(2)], now: 0)
        #expect((103...110).filter { add($0, mebibyte, isReadOnly: isReadOnly) } == [103, 104])
    }

    /// At some size, the command fits the event loop's budget, but the check of its keys afterwards does not.
    @Test(arguments: [25, 50, 100, 200]) func aBlockedClientIsNotWokenSpuriously(keys: Int) {
        let partition = FakePartition()
        let listener = partition.addListener()
        partition.run()
        let names = (0..<keys).map { "\($0)" + String(repeating: "k", count: 8_000) }
        let blocked = listener.start("BLPOP \(names.joined(separator: " ")) queue 0")
        partition.run()
        #expect(listener.batches.count == 1)
        listener.run("RPUSH queue a")
        partition.run()
        #expect(blocked.text == "*2 $5 queue $1 a")
    }

    @Test func theTurnOfACancelledClientWithManyKeysPassesToTheNext() {
        let partition = FakePartition()
        let (first, second) = (partition.addListener(), partition.addListener())
        let wide = first.start("BLPOP queue \((0..<5_000).map(String.init).joined(separator: " ")) 0")
        partition.run()
        let narrow = second.start("BLPOP queue 0")
        partition.run()
        wide.cancel()
        second.run("RPUSH queue a")
        partition.run()
        #expect(wide.text == nil)
        #expect(narrow.text == "*2 $5 queue $1 a")
    }
}
