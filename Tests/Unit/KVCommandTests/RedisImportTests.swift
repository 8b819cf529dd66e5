#if Redis
import KVRedisCommands
import NIOCore
import Testing

@testable import KVTransfer
@testable import kv

@Suite struct RedisImportTests {
    /// The replies in `text`, which arrives in pieces of `step` bytes.
    private func parse(_ text: String, step: Int, budget: Int = 1 << 20) throws -> [Reply] {
        var (parser, input, replies) = (RedisReplyParser(), ByteBuffer(), [Reply]())
        let bytes = Array(text.utf8)
        for start in stride(from: 0, to: bytes.count, by: step) {
            input.writeBytes(bytes[start...].prefix(step))
            while let reply = try parser.next(from: &input, budget: budget) { replies.append(reply) }
        }
        return replies
    }

    @Test(arguments: [1, 3, 1_000]) func `replies are parsed regardless of chunk size`(step: Int) throws {
        #expect(
            try parse("+OK\r\n*3\r\n$2\r\n\r\n\r\n*2\r\n*0\r\n:-7\r\n$-1\r\n-ERR no\r\n$0\r\n\r\n", step: step) == [
                .ok, .array([.text("\r\n"), .array([.array([]), .integer(-7)]), .null]), .failure("ERR no"), .text(""),
            ])
    }

    @Test(arguments: [1, 10_000]) func `a reply over its budget does not affect the next`(step: Int) throws {
        let text = "*2\r\n$500\r\n\(String(repeating: "x", count: 500))\r\n*1\r\n:1\r\n$1\r\na\r\n"
        #expect(try parse(text, step: step, budget: 400) == [RedisReplyParser.oversizedReply, .text("a")])
    }

    @Test(arguments: [
        "HTTP/1.1 400\r\n", "\n", "$-2\r\n", "$9223372036854775807\r\n", ":x\r\n",
        String(repeating: "*1\r\n", count: 9),
    ])
    func `malformed replies are rejected`(text: String) {
        #expect(throws: RedisReplyParser.InvalidReply.self) { try parse(text, step: 100) }
    }

    @Test(arguments: [
        ("redis://Old", "redis://old:6379 - - -"), ("REDISS://[::1]:7/", "rediss://[::1]:7 - - -"),
        ("redis://pw@h/3", "redis://h:6379 - pw 3"), ("redis://:p:w@h:1", "redis://h:1 - p:w -"),
        ("redis://u:p%25/@@h:1/0", "redis://h:1 u p%/@ 0"), ("redis://u:@h", "redis://h:6379 u - -"),
    ])
    func `URLs are split into their parts`(text: String, parts: String) throws {
        let url = try RedisURL(text, role: "the source")
        let found = [url.description, url.user, url.password, url.database.map(String.init)]
        #expect(found.map { $0 ?? "-" }.joined(separator: " ") == parts)
    }

    @Test(arguments: ["h:1", "http://h", "redis://", "redis://h:0", "redis://h/-1", "redis://h/0?a=b", "redis://%@h"])
    func `other URLs are rejected`(text: String) {
        #expect(throws: (any Error).self) { try RedisURL(text, role: "the source") }
    }

    @Test func `chunks respect both limits and keep their positions`() {
        let large = [Bytes(repeating: 0, count: RedisElements.maximumBytes + 1)]
        let elements = Array(repeating: [Bytes("a")], count: 501) + [large, [Bytes("b")]]
        let chunks = RedisElements(type: .list, elements: elements, offset: 10).chunks
        #expect(chunks.map(\.elements.count) == [500, 1, 1, 1])
        #expect(chunks.map(\.offset) == [10, 510, 511, 512])
    }
}
#endif
