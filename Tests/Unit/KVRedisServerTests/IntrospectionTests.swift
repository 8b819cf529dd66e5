import Foundation
import NIOEmbedded
import Testing

@Suite struct IntrospectionTests {
    /// Runs a command to which the leader responds after this many milliseconds.
    private func run(_ command: String, on channel: EmbeddedChannel, taking time: Int64, in fixture: ListenerFixture)
        throws
    {
        try fixture.send(command + "\r\n", to: channel)
        fixture.run(for: time)
        for call in fixture.node.take(polls: false) { call.respond("+OK\r\n") }
        try fixture.send("", to: channel)
    }

    @Test func `a read-only token sees and closes only its own clients`() throws {
        let fixture = try ListenerFixture()
        defer { fixture.end() }
        let channels = try ["reader", "reader", "other", "writer", "writer"].map { try fixture.connect(as: $0) }
        func listed(by index: Int) throws -> Int {
            try fixture.send("CLIENT LIST\r\n", to: channels[index]).components(separatedBy: " laddr=").count - 1
        }
        #expect(try [0, 2, 3].map(listed) == [2, 1, 5])
        #expect(try fixture.send("CLIENT LIST ID 4\r\n", to: channels[0]) == "$0\r\n\r\n")
        #expect(try fixture.send("CLIENT KILL ID 4\r\nCLIENT KILL TYPE normal\r\n", to: channels[0]) == ":0\r\n:1\r\n")
        #expect(channels.map(\.isActive) == [true, false, true, true, true])
        #expect(try fixture.send("CLIENT KILL USER other\r\n", to: channels[3]) == ":1\r\n")
        #expect(try fixture.send("CLIENT KILL USER writer SKIPME no\r\nPING\r\n", to: channels[3]) == ":2\r\n")
        #expect(channels.map(\.isActive) == [true, false, false, false, false])
    }

    @Test func `the slow log has slow requests, and shows a read-only token only its own`() throws {
        let fixture = try ListenerFixture()
        defer { fixture.end() }
        let (writer, reader) = (try fixture.connect(as: "writer"), try fixture.connect(as: "reader"))
        #expect(try fixture.send("CONFIG SET slowlog-max-len 2\r\n", to: writer) == "+OK\r\n")
        try run("SET fast 1", on: writer, taking: 9, in: fixture)
        try run("GET first\r\nEVAL secret 0", on: writer, taking: 12, in: fixture)
        for number in 0..<3 { try run("GET read\(number)", on: reader, taking: 10, in: fixture) }
        func words(_ channel: EmbeddedChannel) throws -> [String] {
            let log = try fixture.send("SLOWLOG GET\r\n", to: channel)
            return ["fast", "first", "secret", ":12000", "read0", "read1", "read2"].filter { log.contains($0) }
        }
        #expect(try words(writer) == ["secret", ":12000", "read1", "read2"])
        #expect(try words(reader) == ["read1", "read2"] && words(fixture.connect(as: "other")) == [])
        for command in ["SLOWLOG RESET", "CONFIG SET slowlog-max-len 0"] {
            #expect(try fixture.send(command + "\r\n", to: reader).hasPrefix("-NOPERM"))
        }
        #expect(
            try fixture.send("SLOWLOG LEN\r\nSLOWLOG RESET\r\nSLOWLOG LEN\r\n", to: writer) == ":3\r\n+OK\r\n:0\r\n")
    }

    @Test func `the slow log never contains a token`() throws {
        let fixture = try ListenerFixture()
        defer { fixture.end() }
        let writer = try fixture.connect(as: "writer")
        try fixture.send("CONFIG SET slowlog-log-slower-than 0\r\nHELLO 2 AUTH default wrong\r\n", to: writer)
        try fixture.authenticate(writer, as: "writer")
        #expect(try fixture.send("SLOWLOG LEN\r\n", to: writer) == ":0\r\n")
    }

    @Test func `INFO does not wait while there is no leader`() throws {
        let fixture = try ListenerFixture()
        defer { fixture.end() }
        #expect(try fixture.send("INFO keyspace\r\n", to: fixture.connect(as: "reader")) == "$12\r\n# Keyspace\r\n\r\n")
    }
}
