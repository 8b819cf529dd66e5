import KVProtocols
import Testing

@testable import KVReplication
@testable import KVSimulator

/// Tests that a watcher gets values that no longer fit into the leader's log.
@Suite struct LargeValueWatchTests {
    private let script = Script()

    init() { script.elect() }

    private func changes(after version: Version?, prefix: String = "", values: Bool = true) throws -> Changes {
        let leader = try #require(script.leader)
        let store = try #require(script.stores[leader])
        var machine = try #require(script.machines[leader])
        defer { script.machines[leader] = machine }
        return machine.changes(
            after: version, prefix: Array(prefix.utf8), includesValues: values, limit: 7, now: script.now, store: store)
    }

    /// Reads all pages; `nil` after a reset.
    private func follow(_ prefix: String, values: Bool, after start: Version) throws -> [ChosenChange]? {
        var (all, position) = ([ChosenChange](), start)
        while case .reported(let page, let upTo) = try changes(after: position, prefix: prefix, values: values) {
            if page.isEmpty { return all }
            let matching = page.filter { $0.key.hasPrefix(Array(prefix.utf8)) }
            #expect(matching.dropLast().map(\.bytes).filter { $0 > LargeValues.threshold }.reduce(0, +) < 1 << 20)
            (all, position) = (all + matching, upTo)
        }
        return nil
    }

    /// The keys under `new/` are written once, and those under `hot/` again and again.
    @Test(arguments: 1...3 as ClosedRange<UInt64>) func onlyAReplacedValueCausesAReset(seed: UInt64) throws {
        var random = KVSimulator.Random(seed: seed)
        var position: Version?
        if case .reported(_, let upTo) = try changes(after: nil) { position = upTo }
        let start = try #require(position)
        var written: [ChosenChange] = []
        for number in 0..<30 {
            let key = try Key(number % 3 == 0 ? "hot/\(number % 2)" : "new/\(number)")
            let size = number == 0 ? 40_000 : random.pick([1, 40_000, 300_000, 700_000])
            let value = String(repeating: "v", count: size) + "\(number)"
            let version = try #require(script.ask(.put(key, value))?.version)
            written.append(ChosenChange(key: key, record: Record(key: key, version: version, value: Array(value.utf8))))
        }
        let isIntact = try follow("new/", values: true, after: start) == written.filter { $0.key.description > "new/" }
        #expect(isIntact)
        #expect(try follow("hot/", values: true, after: start)?.count == nil)
        #expect(try follow("", values: false, after: start)?.map(\.record.version) == written.map(\.record.version))
    }
}
