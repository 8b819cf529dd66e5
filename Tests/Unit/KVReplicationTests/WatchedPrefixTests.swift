import KVProtocols
import Testing

@testable import KVReplication
@testable import KVSimulator

/// Tests that writes to other keys do not make a watcher lose changes, and that real losses are still reported.
@Suite struct WatchedPrefixTests {
    private static let prefix = Array("config/".utf8)

    private let script = Script()

    init() { script.elect() }

    private func changes(of prefix: [UInt8] = prefix, after version: Version?) throws -> Changes {
        let leader = try #require(script.leader)
        let store = try #require(script.stores[leader])
        var machine = try #require(script.machines[leader])
        defer { script.machines[leader] = machine }
        return machine.changes(after: version, prefix: prefix, limit: 99, now: script.now, store: store)
    }

    /// The watched keys in the response, and its end; `nil` if changes were lost.
    private func keys(of prefix: [UInt8] = prefix, after version: Version?) throws -> ([String], upTo: Version)? {
        guard case .reported(let changes, let upTo) = try changes(of: prefix, after: version) else { return nil }
        return (changes.filter { $0.key.hasPrefix(prefix) }.map(\.key.description), upTo)
    }

    private func put(_ key: String, bytes: Int = 1) throws {
        try #require(script.ask(.put(Key(key), String(repeating: "v", count: bytes)))?.version != nil)
    }

    private func overflowTheLog() throws {
        for _ in 0...ChangeLog.burstFactor * ChangeLog.maximumBytes / LargeValues.threshold {
            try put("unwatched", bytes: LargeValues.threshold)
        }
    }

    @Test func largeWritesToOtherKeysDoNotEvictChangesOfAWatchedPrefix() throws {
        let start = try #require(try keys(after: nil)).upTo
        _ = try keys(of: Array("blob".utf8), after: nil)
        for key in ["config/a", "config/b"] {
            try put(key)
            try put("blob", bytes: WatchedPrefixes.maximumBytes)
            try overflowTheLog()
        }
        try put("config/c")
        let (found, end) = try #require(try keys(after: start))
        #expect(found == ["config/a", "config/b", "config/c"])
        #expect(try keys(after: end)?.0 == [])
        #expect(try keys(of: Array("blob".utf8), after: start) == nil)
    }

    @Test func anUnwatchedPrefixLosesChangesThatTheLogDropped() throws {
        let start = try #require(try keys(of: [], after: nil)).upTo
        try put("config/a")
        try overflowTheLog()
        try put("other")
        #expect(try keys(after: start) == nil)
    }

    @Test func watchedPrefixesAreLimitedInNumberAndEvictedWhenIdle() {
        var log = ChangeLog(ballot: .zero, nextSequence: 1, lastProposedSequence: 0, now: 0)
        for number in 0..<WatchedPrefixes.maximumPrefixes { log.recordWatchRequest(Array("\(number)".utf8), now: 0) }
        log.recordWatchRequest(Self.prefix, now: 0)
        #expect(log.droppedChanges(of: Self.prefix, after: log.startVersion) == nil)
        log.recordWatchRequest(Self.prefix, now: ChangeLog.idleTimeout + 1)
        #expect(log.droppedChanges(of: Self.prefix, after: log.startVersion) == [])
    }

    /// The log also recovers older changes, which it then drops a second time.
    @Test(arguments: 1...5 as ClosedRange<UInt64>) func droppedChangesAreReturnedCompletelyOrNotAtAll(seed: UInt64) {
        var random = KVSimulator.Random(seed: seed)
        var log = ChangeLog(ballot: .zero, nextSequence: 1, lastProposedSequence: 0, now: 0)
        var (all, responses, losses) = ([ChosenChange](), 0, 0)
        for sequence in 1...3_000 as ClosedRange<UInt64> {
            let key = Key(unchecked: [random.pick([1, 2, 3, 3, 3]), random.pick([1, 2])])
            let value = [UInt8](repeating: 1, count: random.chance(0.1) ? random.pick([20_000, 40_000]) : 1)
            let version = Version(ballot: .zero, sequence: sequence)
            all.append(ChosenChange(key: key, record: Record(key: key, version: version, value: value)))
            log.appendChosen(all.last)
            log.age(now: sequence * 20)
            let position = Version(ballot: .zero, sequence: sequence - random.below(min(sequence, 300)))
            guard position < log.startVersion, random.chance(0.2) else { continue }
            let prefix: [UInt8] = random.pick([[1], [1, 1], [2, 2]])
            let dropped = Array(all[Int(position.sequence)..<Int(log.startVersion.sequence)])
            log.recordWatchRequest(prefix, now: 0)
            if let found = log.droppedChanges(of: prefix, after: position) {
                #expect(found == dropped.filter { $0.key.hasPrefix(prefix) })
                responses += 1
            } else {
                log.prepend(dropped, downTo: position)
                losses += 1
            }
        }
        #expect(responses > 0 && losses > 0)
    }
}
