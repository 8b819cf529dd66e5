import Foundation
import KVTestSupport
import KVProtocols
import Testing

/// Checks that documents exchanged by nodes and controllers of released programs are read, and written again with the
/// same members: see `Tests/Releases/README.md`. The order of members is not fixed, as in those programs.
@Suite struct GoldenDocumentTests {
    /// A JSON document that can be compared. Numbers are whole.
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

    private static func folder(_ level: Int) -> URL {
        Repository.releases.appending(path: "level-\(level)")
    }

    private func compare<Document: Codable>(_ type: Document.Type, _ name: String, level: Int) throws -> Document {
        let bytes = try Data(contentsOf: Self.folder(level).appending(path: name))
        let document = try JSONDecoder().decode(type, from: bytes)
        let again = try JSONEncoder().encode(document)
        #expect(
            try JSONDecoder().decode(Tree.self, from: again) == JSONDecoder().decode(Tree.self, from: bytes),
            "\(name): \(String(decoding: again, as: UTF8.self))")
        return document
    }

    @Test(arguments: ClusterLevel.oldest...ClusterLevel.newest)
    func `heartbeats and their answers are read and said again`(level: Int) throws {
        let beat = try compare(Heartbeat.self, "heartbeat.json", level: level)
        #expect(beat.level ?? ClusterLevel.oldest == level)
        #expect(!beat.leading.isEmpty)
        #expect(try compare(Heartbeat.self, "first-heartbeat.json", level: level).cluster == 0)
        _ = try compare(HeartbeatReply.self, "reply.json", level: level)
        let map = try #require(try compare(HeartbeatReply.self, "reply-with-map.json", level: level).map)
        #expect(map.level == level)
        #expect(map.partitions.count == 16 && map.nodes.count == 3)
        #expect(map.partitions.allSatisfy { $0.isSized == (level >= ClusterLevel.quorums) })
    }

    /// Before a release that raises `ClusterLevel.newest`, the documents of the new level must be recorded.
    @Test(arguments: ClusterLevel.oldest...ClusterLevel.newest)
    func `every level was recorded`(level: Int) throws {
        for name in [
            "frames.txt", "messages.txt", "heartbeat.json", "controller/controller_state.json", "stopped.tar.gz",
            "killed.tar.gz", "all.kvsnap",
        ] {
            #expect(
                FileManager.default.fileExists(atPath: Self.folder(level).appending(path: name).path),
                "Tests/Releases/level-\(level)/\(name) is missing; Tests/Releases/README.md says how it is made")
        }
    }
}
