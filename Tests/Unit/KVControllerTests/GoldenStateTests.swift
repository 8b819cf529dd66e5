import Foundation
import KVTestSupport
import KVProtocols
import Testing

@testable import KVController
import KVDocuments

/// Checks that the state stored by the controllers of released versions is read, and stored again byte for byte. See
/// `Tests/Releases/README.md`.
@Suite struct GoldenStateTests {
    @Test(arguments: Recording.all)
    func `the state of every level is read and written byte for byte`(recording: Recording) throws {
        let directory = URL(filePath: recording.path("controller"))
        let released = FakeBackend()
        for file in try FileManager.default.contentsOfDirectory(at: directory, includingPropertiesForKeys: nil) {
            released.set(file.deletingPathExtension().lastPathComponent, Array(try Data(contentsOf: file)))
        }
        var store = ControllerStore(backend: released)
        let loaded = try store.load()
        let state = try #require(loaded.state)
        let map = try #require(loaded.map)
        #expect(map.level == recording.level)
        #expect(state.members.map(\.name).sorted() == ["worker1", "worker2", "worker3"])
        #expect(!loaded.events.isEmpty)

        // The map alternates between two locations, so one of two saves writes where the released version did.
        let own = FakeBackend()
        var writer = ControllerStore(backend: own)
        var stored: [[UInt8]?] = []
        for _ in 0..<2 {
            try writer.save(state, map: map)
            stored.append(try own.metadata(.node, "controller_state"))
        }
        let head = try #require(try released.metadata(.node, "controller_state"))
        #expect(stored.contains(head), "\(String(decoding: stored[1] ?? [], as: UTF8.self))")
        // The checksum in the head covers the map's bytes. The released version's other location has an older map.
        #expect(own.names.filter { $0.hasPrefix("map_") }.count == 2)

        let encoder = JSONEncoder()
        encoder.outputFormatting = [.sortedKeys]
        for name in released.names where name.hasPrefix("events_") {
            let bytes = try #require(try released.metadata(.node, name))
            let events = try JSONDecoder().decode([ClusterEvent].self, from: Data(bytes))
            #expect(Array(try encoder.encode(events)) == bytes)
        }
    }

    /// Decodes the text, and checks that the value is encoded as that text again.
    private func decoded<Value: Codable>(_ text: String) throws -> Value {
        let value: Value = try StateCoding.decode(Array(text.utf8))
        #expect(String(decoding: try StateCoding.encode(value), as: UTF8.self) == text)
        return value
    }

    @Test func `the state fields that level 9 adds have fixed names`() throws {
        let state: ControllerState = try decoded(
            """
            {"acknowledged":[],"cluster":1,"format":9,"former":[],\
            "invitations":[{"expires":2,"id":3,"isConfigured":true,"name":"a"}],"name":"test","nextNode":2,\
            "nodes":[{"address":"h:1","boot":4,"certifiedSince":5,"durable":6,"id":1,"incarnation":7,\
            "isDrained":false,"isDraining":true,"isRemovalDeferred":true,"isRemoved":false,"isRemoving":true,\
            "name":"b","peerAddress":"h:2","retired":[],"zone":""}],\
            "settings":{"failAfter":3000,"heartbeat":500,"isolatesZones":true,"movesInFlight":8,"movesPerNode":4,\
            "nodes":["b"],"policy":{"read_quorum":2,"replicas":3,"write_quorum":2},"replaceAfter":5000},"work":[]}
            """)
        #expect(state.invitations?.first?.isConfigured == true)
        #expect(state.nodes.first?.certifiedSince == 5 && state.nodes.first?.isRemovalDeferred == true)
        // Heartbeats carry this checksum, and the controller compares it with its own.
        #expect(state.settings?.checksum == 3_129_322_193)
    }

    @Test func `the events that level 9 adds have a fixed format`() throws {
        let event: ClusterEvent = try decoded(
            """
            {"audit":{"action":"token.add","client":"h:1","id":"a","outcome":"ok","target":"b",\
            "time":"2026-12-29T00:00:00.000Z","token":"c","via":"h:2"},\
            "id":1,"kind":"audit","message":"d","severity":"info","time":"2026-12-29T00:00:01.000Z"}
            """)
        #expect(event.kind == .audit && event.audit?.token == "c")
        let kinds: [ClusterEvent.Kind] = try decoded(
            #"["backend_change_started","backend_change_finished","backend_change_failed"]"#)
        #expect(kinds == [.backendChangeStarted, .backendChangeFinished, .backendChangeFailed])
    }
}
