import Foundation
import KVTestSupport
import KVProtocols
import Testing

@testable import KVController
import KVDocuments

/// Checks that the state stored by controllers of released programs is read, and stored again byte for byte: see
/// `Tests/Releases/README.md`.
@Suite struct GoldenStateTests {
    @Test(arguments: ClusterLevel.oldest...ClusterLevel.newest)
    func `the state of every level is read and written byte for byte`(level: Int) throws {
        let folder = Repository.releases.appending(path: "level-\(level)/controller")
        let released = FakeBackend()
        for file in try FileManager.default.contentsOfDirectory(at: folder, includingPropertiesForKeys: nil) {
            released.set(file.deletingPathExtension().lastPathComponent, Array(try Data(contentsOf: file)))
        }
        var store = ControllerStore(backend: released)
        let loaded = try store.load()
        let state = try #require(loaded.state)
        let map = try #require(loaded.map)
        #expect(map.level == level)
        #expect(state.members.map(\.name).sorted() == ["worker1", "worker2", "worker3"])
        #expect(!loaded.events.isEmpty)

        // The map has two places, which take turns: one of two saves writes where the released program did.
        let own = FakeBackend()
        var writer = ControllerStore(backend: own)
        var stored: [[UInt8]?] = []
        for _ in 0..<2 {
            try writer.save(state, map: map)
            stored.append(try own.metadata(.node, "controller_state"))
        }
        let head = try #require(try released.metadata(.node, "controller_state"))
        #expect(stored.contains(head), "\(String(decoding: stored[1] ?? [], as: UTF8.self))")
        // The checksum in the head is of the map's bytes. The other place of the released program has an older map.
        #expect(own.names.filter { $0.hasPrefix("map_") }.count == 2)

        let encoder = JSONEncoder()
        encoder.outputFormatting = [.sortedKeys]
        for name in released.names where name.hasPrefix("events_") {
            let bytes = try #require(try released.metadata(.node, name))
            let events = try JSONDecoder().decode([ClusterEvent].self, from: Data(bytes))
            #expect(Array(try encoder.encode(events)) == bytes)
        }
    }
}
