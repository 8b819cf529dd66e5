import Testing

@testable import KVRedisCommands
@testable import KVRedisExecutor

@Suite struct ConfigCommandTests {
    @Test func onlyTheDatabasesSettingGoesToTheLeader() throws {
        let fixture = try ListenerFixture()
        defer { fixture.end() }
        let writer = try fixture.connect(as: "writer")
        #expect(try fixture.send("CONFIG GET databases\r\n", to: writer) == "*2\r\n$9\r\ndatabases\r\n$2\r\n16\r\n")
        let forwarded: KeyValuePairs<String, String> = [
            "CONFIG GET databases notify*": "config|get databases 16",
            "CONFIG SET Notify-Keyspace-Events Ex": "config|set Ex",
            "MULTI\r\nCONFIG SET notify-keyspace-events KA\r\nEXEC": "config|set KA",
        ]
        for (command, expected) in forwarded {
            try fixture.send(command + "\r\n", to: writer)
            fixture.run(for: 10)
            let call = try #require(fixture.node.take(polls: false).first)
            #expect(
                call.requests.flatMap(\.calls).map { $0.arguments.map(\.text).joined(separator: " ") } == [expected])
            #expect(call.requests[0].mayWrite == expected.hasPrefix("config|set"))
            call.respond("+OK\r\n")
            fixture.run(for: 10)
        }
    }

    @Test func invalidAndForbiddenChangesAreRejectedByTheListener() throws {
        let fixture = try ListenerFixture()
        defer { fixture.end() }
        let (reader, writer) = (try fixture.connect(as: "reader"), try fixture.connect(as: "writer"))
        #expect(try fixture.send("CONFIG SET notify-keyspace-events Ex\r\n", to: reader).hasPrefix("-NOPERM"))
        #expect(try fixture.send("config|set Ex\r\n", to: writer).hasPrefix("-ERR unknown command"))
        let both = "CONFIG SET slowlog-max-len 7 notify-keyspace-events Em\r\n"
        #expect(try fixture.send(both, to: writer).contains("key miss events are not supported"))
        #expect(try fixture.send("CONFIG GET slowlog-max-len\r\n", to: writer).hasSuffix("$3\r\n128\r\n"))
        #expect(fixture.node.take(polls: false).isEmpty)
    }
}
