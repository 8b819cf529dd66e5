import Foundation
import KVDocuments
import KVProtocols
import Testing

@testable import KVClient

/// Which servers a client asks, with what it knows of the cluster.
@Suite struct HearsayTests {
    private let now = ContinuousClock.now
    private let controller: ServerAddress
    private let nodes: [ServerAddress]
    private var known: Hearsay

    init() throws {
        controller = try ServerAddress("c:1")
        nodes = try (0..<3).map { try ServerAddress("n\($0):1") }
        known = Hearsay([controller])
        #expect(known.take(try Self.map(leaders: ["n0", "n1"]), from: controller))
    }

    private static func map(leaders: [String?]) throws -> MapDocument {
        let nodes = (0..<3).map {
            #"{"name":"n\#($0)","id":\#($0),"address":"n\#($0):1","peer_address":"","zone":"","draining":false}"#
        }
        let partitions = leaders.enumerated().map { index, leader in
            #"{"partition":\#(index),"epoch":1,"members":[],"previous":null,"leader":\#(leader.map { "\"\($0)\"" } ?? "null")}"#
        }
        let text = """
            {"cluster":"c","epoch":1,"policy":{"replicas":3,"write_quorum":2,"read_quorum":2},
             "nodes":[\(nodes.joined(separator: ","))],"partitions":[\(partitions.joined(separator: ","))]}
            """
        return try JSONDecoder().decode(MapDocument.self, from: Data(text.utf8))
    }

    /// A key of this one of two partitions.
    private func key(of partition: UInt16) throws -> Key {
        try #require(
            (0..<100).map { Key(unchecked: Array("\($0)".utf8)) }.first { $0.partition(of: 2).rawValue == partition })
    }

    @Test func `a key goes to the node that leads it`() throws {
        for partition in 0..<2 {
            #expect(known.choose(try key(of: UInt16(partition)), now) == nodes[partition])
        }
    }

    @Test mutating func `a leader that can't be reached is spared for longer and longer`() throws {
        let key = try key(of: 0)
        known.failed(nodes[0], now)
        known.failed(nodes[0], now)
        #expect(known.choose(key, now) != nodes[0])
        let later = now + .milliseconds(251)
        #expect(known.choose(key, later) == nodes[0], "two failures at once count once")
        known.failed(nodes[0], later)
        #expect(known.choose(key, later + .milliseconds(251)) != nodes[0])
        known.worked(nodes[0])
        #expect(known.choose(key, later) == nodes[0])
    }

    @Test mutating func `an answer tells of a new leader`() throws {
        known.heard(try key(of: 0), ledBy: "n2")
        #expect(known.choose(try key(of: 0), now) == nodes[2])
        known.heard(try key(of: 0), ledBy: "new")
        #expect(nodes.contains(try #require(known.choose(try key(of: 0), now))), "the controller would only pass it on")
    }

    @Test mutating func `one task at a time asks for news, and not too often`() {
        #expect(known.sources(now) == [controller])
        #expect(known.sources(now).isEmpty)
        known.failed(nodes[0], now)
        #expect(known.sources(now + .seconds(4)).isEmpty)
        #expect(known.sources(now + .seconds(5)) == [controller])
    }

    @Test mutating func `what can't be a map changes nothing`() throws {
        for leaders in [[], ["n2", "n2", "n2"]] as [[String?]] {
            #expect(!known.take(try Self.map(leaders: leaders), from: controller))
        }
        #expect(known.choose(try key(of: 0), now) == nodes[0])
    }
}
