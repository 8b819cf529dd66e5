import KVNode
import KVOperations
import KVProtocols
import KVSecurity
import KVService
import Testing

@Suite struct InternalRecordTests {
    private static let page = "{jobs}!p/8f00000000000001/1"
    private static let root = "{jobs}!root"

    private func writes(of name: String) -> [Operation] {
        [put(name), .delete(key(name), .none), .increment(key(name), by: 1)]
    }

    @Test(arguments: Entry.allCases, [page, root])
    func `only a marked request writes an internal record`(_ entry: Entry, name: String) async throws {
        let fixture = Fixture(.init(records: [key(Self.page): record()]))
        for write in writes(of: name) { await expectError(.forbidden) { try await fixture.run(write, via: entry) } }
        #expect(fixture.operations.isEmpty)
        var marked: Grant = .everything
        marked.writesInternalRecords = true
        for write in writes(of: name) { try await fixture.run(write, via: entry, as: marked) }
        try await fixture.run(.get(key(name)), via: entry)
        #expect(fixture.operations.count == 4)
    }

    @Test(arguments: Entry.allCases, [root, "{jobs}!p/1"])
    func `without a database, similar names are ordinary keys`(_ entry: Entry, name: String) async throws {
        let fixture = Fixture(.init(records: [key("{jobs}!p/1"): record()]))
        for write in writes(of: name) { try await fixture.run(write, via: entry) }
        #expect(fixture.operations.count { $0.isWrite } == 3)
    }

    @Test(arguments: Entry.allCases) func `a root is not written if the check fails`(_ entry: Entry) async {
        for state in [RecordingNode.State(incomplete: [PartitionID(0)]), .init(outcomes: [.rejected(.electing)])] {
            let fixture = Fixture(state)
            await expectError(.notReady) { try await fixture.run(put(Self.root), via: entry) }
            #expect(!fixture.operations.contains { $0.isWrite })
        }
    }
}
