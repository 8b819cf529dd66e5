import Testing

@testable import KVClient

@Suite struct EventParserTests {
    private static let text = """
        : a comment
        id: seven
        event: put
        data: {"key":"a"}

        event:heartbeat
        data: {}


        """

    @Test(arguments: [1, 2, 7, 1_000]) func eventsAreParsedRegardlessOfChunkSize(length: Int) {
        var parser = EventParser()
        var events: [EventParser.Event] = []
        let bytes = Array(Self.text.utf8)
        for start in stride(from: 0, to: bytes.count, by: length) {
            events += parser.parse(bytes[start..<min(start + length, bytes.count)]) ?? []
        }
        #expect(
            events == [
                EventParser.Event(name: "put", data: Array(#"{"key":"a"}"#.utf8), id: "seven"),
                EventParser.Event(name: "heartbeat", data: Array("{}".utf8), id: "seven"),
            ])
    }
}
