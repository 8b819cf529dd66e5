import Foundation
import KVTestSupport
import KVProtocols
import Testing

/// Checks that the documents exchanged by the nodes and controllers of released versions are read, and written again
/// with the same fields. See `Tests/Releases/README.md`. As in those versions, the order of fields is not fixed.
@Suite struct GoldenDocumentTests {
    /// A JSON document that can be compared. Numbers are integers.
    private enum Tree: Hashable, Decodable {
        case null
        case boolean(Bool)
        case number(UInt64)
        case text(String)
        case list([Tree])
        case object([String: Tree])

        init(from decoder: any Decoder) throws {
            let container = try decoder.singleValueContainer()
            if container.decodeNil() {
                self = .null
            } else if let value = try? container.decode(Bool.self) {
                self = .boolean(value)
            } else if let value = try? container.decode(UInt64.self) {
                self = .number(value)
            } else if let value = try? container.decode(String.self) {
                self = .text(value)
            } else if let value = try? container.decode([Tree].self) {
                self = .list(value)
            } else {
                self = .object(try container.decode([String: Tree].self))
            }
        }
    }

    private static func directory(_ level: Int) -> URL {
        Repository.releases.appending(path: "level-\(level)")
    }

    private func compare<Document: Codable>(_ type: Document.Type, _ name: String, in recording: Recording) throws
        -> Document
    {
        try compare(type, name, bytes: Data(contentsOf: URL(filePath: recording.path(name))))
    }

    private func compare<Document: Codable>(_ type: Document.Type, _ name: String, bytes: Data) throws -> Document {
        let document = try JSONDecoder().decode(type, from: bytes)
        let again = try JSONEncoder().encode(document)
        #expect(
            try JSONDecoder().decode(Tree.self, from: again) == JSONDecoder().decode(Tree.self, from: bytes),
            "\(name): \(String(decoding: again, as: UTF8.self))")
        return document
    }

    @Test(arguments: Recording.withMessages)
    func `recorded heartbeats and replies survive decoding and re-encoding`(recording: Recording) throws {
        let level = recording.level
        let beat = try compare(Heartbeat.self, "heartbeat.json", in: recording)
        #expect(beat.level == level)
        #expect(!beat.leading.isEmpty)
        #expect(try compare(Heartbeat.self, "first-heartbeat.json", in: recording).cluster == 0)
        _ = try compare(HeartbeatReply.self, "reply.json", in: recording)
        let map = try #require(try compare(HeartbeatReply.self, "reply-with-map.json", in: recording).map)
        #expect(map.level == level)
        #expect(map.partitions.count == 16 && map.nodes.count == 3)
        #expect(map.partitions.allSatisfy { $0.isSized })
    }

    @Test func `the heartbeat fields that level 9 adds have fixed names`() throws {
        let text = """
            {"name":"a","node":1,"cluster":2,"incarnation":3,"boot":4,"durable":5,"address":"h:1","peer_address":"h:2",
            "zone":"","map_epoch":6,"backend":"plugin","health":{"ok":true,"reasons":[]},"keys":7,"bytes_on_disk":8,
            "leading":[],"version":"0.3.0","level":9,"authority_end":10,"unconfirmed":true,"copy":false,
            "hears_cluster":true,"rollout":{"next":"b"},"gains_from_migration":false,"backend_name":"page",
            "bytes_reusable":11,
            "backend_change":{"id":12,"from":"c","to":"d","state":"failed","percent":13,"bytesBefore":14,
            "bytesAfter":15,"error":"e"},
            "audit":[{"id":"f","timeMs":16,"action":"token.add","target":"g","token":"i","client":"h:3","via":"h:4",
            "outcome":"ok"}],
            "latency":{"window_ms":17,"committed_operations":18,"commit":{"count":19,"p50":20,"p99":21},
            "read":{"count":22,"p50":23,"p99":24},"journal_sync":{"count":25,"p50":26,"p99":27}}}
            """
        let beat = try compare(Heartbeat.self, "heartbeat", bytes: Data(text.utf8))
        #expect([beat.isUnconfirmed, beat.isCopy, beat.hasDetectedCluster] == [true, false, true])
        #expect(
            beat.gainsFromMigration == false && beat.backendName == "page" && beat.rollout == RolloutQuery(next: "b"))
        #expect(beat.caExpiry == 10 && beat.bytesReusable == 11 && beat.audit?.map(\.timeMs) == [16])
        #expect(beat.backendChange?.state == .failed && beat.backendChange?.bytesAfter == 15)
        #expect(beat.latency?.milliseconds == 17 && beat.latency?.journalSync?.p99 == 27)
        let states = Data(#"["running","finished","failed"]"#.utf8)
        #expect(try compare([BackendChange.State].self, "states", bytes: states) == [.running, .finished, .failed])
    }

    @Test func `the reply to a departing node has fixed field names`() throws {
        let text = """
            {"verdict":"welcome","reason":"","cluster":1,"node":2,"departure":{"state":"rejected","detail":"a"}}
            """
        let reply = try compare(HeartbeatReply.self, "reply", bytes: Data(text.utf8))
        #expect(reply.departure == Departure(.rejected, "a"))
    }

    @Test func `the reply and map fields that level 9 adds have fixed names`() throws {
        let text = """
            {"verdict":"welcome","reason":"","cluster":1,"node":2,"audited":true,"suspendsLinks":false,"isCopy":true,
            "compaction":3,"rollout":{"obstacle":"a"},
            "map":{"cluster":1,"name":"b","epoch":4,"level":9,"partitions":[],
            "policy":{"replicas":3,"write_quorum":2,"read_quorum":2},
            "nodes":[{"id":2,"name":"c","incarnation":5,"boot":6,"address":"h:1","peer_address":"h:2","zone":"",
            "draining":false,"certified_since":7}]}}
            """
        let reply = try compare(HeartbeatReply.self, "reply", bytes: Data(text.utf8))
        #expect([reply.audited, reply.suspendsLinks, reply.isCopy] == [true, false, true])
        #expect(reply.compaction == 3 && reply.rollout == RolloutQuery.Status(obstacle: "a"))
        #expect(reply.map?.nodes.first?.certifiedSince == 7)
    }

    /// Before a release that raises `ClusterLevel.newest`, the documents of the new level must be recorded.
    @Test(arguments: ClusterLevel.oldestStored...ClusterLevel.newest)
    func `every level has golden files`(level: Int) throws {
        let messages = level < Recording.oldestWireLevel ? [] : ["frames.txt", "messages.txt", "heartbeat.json"]
        for name in messages + ["controller/controller_state.json", "stopped.tar.gz", "killed.tar.gz", "all.kvsnap"] {
            #expect(
                FileManager.default.fileExists(atPath: Self.directory(level).appending(path: name).path),
                "Tests/Releases/level-\(level)/\(name) is missing; Tests/Releases/README.md says how it is made")
        }
    }
}
