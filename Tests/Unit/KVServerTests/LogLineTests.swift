import KVController
import Logging
import Testing

@testable import KVServer

@Suite struct LogLineTests {
    private func line(_ fields: [(String, String)] = []) -> LogLine {
        LogLine(
            time: "2026-01-31T12:34:56.789Z", level: .warning, message: "the disk is full",
            fields: fields.map { (name: $0.0, value: $0.1) })
    }

    @Test func `the text format shows time, level, message and fields, and quotes values with spaces`() {
        #expect(
            line([("kv.node", "worker1"), ("error", "no \"space\" left")]).text
                == "2026-01-31T12:34:56.789Z WARNING the disk is full kv.node=worker1 error=\"no \\\"space\\\" left\"")
        #expect(line([("path", #""a\"#)]).text.hasSuffix(#" path="\"a\\""#))
    }

    @Test func `a field is found in both formats, and its name in a message is not`() {
        let marked = line([("kv.code", "records_corrupt")])
        #expect(LogLine.hasField("kv.code", in: marked.text[...]) && LogLine.hasField("kv.code", in: marked.json[...]))
        #expect(!LogLine.hasField("kv.code", in: line([("error", "corrupt kv.code")]).text[...]))
    }

    @Test func `control characters in a field cannot start a new line`() {
        #expect(!line([("error", "a\nb\u{1B}[2J")]).text.contains { $0 == "\n" || $0 == "\u{1B}" })
    }

    @Test func `the JSON format is one object whose standard fields cannot be overridden`() {
        #expect(
            line([("level", "critical"), ("path", "a\"b")]).json
                == #"{"time":"2026-01-31T12:34:56.789Z","level":"warning","message":"the disk is full","path":"a\"b"}"#)
    }

    @Test func `the level of a line is parsed from both formats`() {
        #expect(LogLine.level(of: line().text) == .warning)
        #expect(LogLine.level(of: line([("a", "b")]).json) == .warning)
    }

    @Test(arguments: ["", "Fatal error: index out of range", "kv: the port is in use", "{\"level\":\"info\"}"])
    func `other lines have no level`(_ line: String) {
        #expect(LogLine.level(of: line) == nil)
    }

    @Test func `times are written with leading zeros`() {
        #expect(ControllerClock.iso8601Text(ofWallMilliseconds: 7) == "1970-01-01T00:00:00.007Z")
        #expect(ControllerClock.iso8601Text(ofWallMilliseconds: 1_769_862_896_789) == "2026-01-31T12:34:56.789Z")
    }
}
