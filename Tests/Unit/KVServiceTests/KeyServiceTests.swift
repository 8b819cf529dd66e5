import KVLimits
import KVNode
import KVOperations
import KVProtocols
import KVSecurity
import KVService
import Synchronization
import Testing

@Suite struct KeyServiceTests {
    @Test(arguments: Entry.allCases) func `an exhausted budget rejects only large values`(_ entry: Entry) async throws {
        let fixture = Fixture(.init(outcomes: [.value(record(bytes: 70_000)), .value(record())]), responseBytes: 0)
        #expect(try await fixture.run(.get(key("a")), via: entry) == .rejected(.overloaded))
        #expect(try await fixture.run(.get(key("a")), via: entry) == .value(record()))
    }

    @Test func `local reads and listings count against the budget`() async {
        let fixture = Fixture(.init(records: [key("a"): record(bytes: 70_000)]), responseBytes: 0)
        await expectError(.overloaded) { try await fixture.list(ListingQuery(limit: 1, includesValues: true)) }
        await expectError(.overloaded) {
            _ = try await fixture.service.readLocal(key("a"), as: .everything, lease: fixture.lease)
        }
    }

    @Test func `a local read hides an expired value`() async throws {
        let live = record(expiresAt: Fixture.now + 1)
        let fixture = Fixture(.init(records: [key("a"): live, key("b"): record(expiresAt: Fixture.now)]))
        #expect(try await fixture.service.readLocal(key("a"), as: .everything, lease: fixture.lease) == live)
        #expect(try await fixture.service.readLocal(key("b"), as: .everything, lease: fixture.lease) == nil)
    }

    @Test func `a batch keeps the order of each key`() async throws {
        let fixture = Fixture()
        let batch = (0..<700).map { put("k\($0 / 10)", bytes: $0) }
        _ = try await fixture.service.batch(batch, timeout: 60_000, as: .everything, lease: fixture.lease)
        #expect(Dictionary(grouping: fixture.operations, by: \.key) == Dictionary(grouping: batch, by: \.key))
    }

    @Test func `a full batch response skips gets and still runs writes`() async throws {
        let fixture = Fixture(.init(outcomes: [.value(record(bytes: 2 << 20))]))
        let get = Operation.get(key("a"))
        let responses = try await fixture.service.batch(
            [get, get, get, put("a")], timeout: 60_000, as: .everything, lease: fixture.lease)
        #expect(responses.map { $0 != nil } == [true, true, false, true])
        #expect(fixture.operations == [get, get, put("a")])
    }

    @Test func `a listing groups keys and resumes after a group`() async throws {
        let records = ["a", "b/1", "b/2", "b/3", "c/1", "d"].map { (key($0), record(bytes: 9)) }
        let fixture = Fixture(.init(records: Dictionary(uniqueKeysWithValues: records)))
        let first = try await fixture.list(
            ListingQuery(delimiter: [47], limit: 3, includesValues: true, previewBytes: 2))
        #expect(first.entries.map(\.record.value) == [[65, 65]])
        #expect(first.valueSizes == [9])
        #expect(first.groups == [Array("b/".utf8), Array("c/".utf8)])
        let second = try await fixture.list(ListingQuery(delimiter: [47], limit: 3, after: first.next))
        #expect(second.entries.map(\.key) == [key("d")])
        #expect(second.groups.isEmpty && second.next == nil)
        await expectError(.noPartition) {
            try await Fixture(.init(incomplete: [PartitionID(1)])).list(ListingQuery(limit: 1))
        }
    }

    @Test func `a watch counts against the limit until it is released, and needs a connected node`() async throws {
        let fixture = Fixture()
        do {
            let watch = try await fixture.watch()
            await expectError(.tooManyStreams) { try await fixture.watch() }
            withExtendedLifetime(watch) {}
        }
        try await fixture.watch()
        fixture.node.state.withLock { $0.conditions = [HealthFinding(.isolated, "no peers")] }
        await expectError(.notReady) { try await fixture.watch() }
    }

    @Test(arguments: [true, false]) func `revocation and shutdown end a watch`(_ isRevoked: Bool) async throws {
        let fixture = Fixture()
        let isGranted = Mutex(true)
        var deliveries = 0
        try await fixture.watch { isGranted.withLock { $0 } }.run { _ in
            deliveries += 1
            guard deliveries == 2 else { return }
            if isRevoked { isGranted.withLock { $0 = false } } else { fixture.service.endWatches() }
        }
        #expect(deliveries == 2)
    }
}
