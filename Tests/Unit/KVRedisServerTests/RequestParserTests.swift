import KVProtocols
import KVRedisCommands
import KVRedisServer
import Testing

@Suite struct RequestParserTests {
    private struct Result: Equatable {
        var commands: [[Bytes]] = []
        var violation: String?
    }

    private func parse(_ input: Bytes, pieces: () -> Int = { .max }, isAuthenticated: Bool = true) -> Result {
        var (parser, result, rest) = (RequestParser(), Result(), input[...])
        parser.isAuthenticated = isAuthenticated
        while !rest.isEmpty, result.violation == nil {
            let piece = rest.prefix(pieces())
            rest = rest.dropFirst(piece.count)
            piece.withUnsafeBytes { parser.append($0) }
            do {
                while let command = try parser.next() { result.commands.append(command) }
            } catch {
                result.violation = error.reason
            }
        }
        return result
    }

    private func encode(_ commands: [[Bytes]]) -> Bytes {
        commands.flatMap { Reply.array($0.map(Reply.bulk)).encoded(as: .resp2) }
    }

    private func randomCommands(_ random: inout SplitMix64) -> [[Bytes]] {
        let alphabet = Array("\r\n*$-019 \"'\\x".utf8) + [0, 0xFF]
        return (0..<Int.random(in: 1...4, using: &random)).map { _ in
            (0..<Int.random(in: 1...4, using: &random)).map { _ in
                (0..<Int.random(in: 0...12, using: &random)).map { _ in alphabet.randomElement(using: &random)! }
            }
        }
    }

    @Test func `commands survive any split into packets`() {
        var random = SplitMix64(seed: 1)
        for _ in 0..<1_000 {
            let commands = randomCommands(&random)
            #expect(
                parse(encode(commands), pieces: { .random(in: 1...9, using: &random) }) == Result(commands: commands))
        }
    }

    @Test func `mutated input gives the same result however it is split`() {
        var (random, violations) = (SplitMix64(seed: 2), 0)
        for _ in 0..<5_000 {
            var input = encode(randomCommands(&random))
            for _ in 0..<Int.random(in: 1...3, using: &random) {
                let index = input.indices.randomElement(using: &random)!
                switch random.next() % 3 {
                case 0: input[index] = .random(in: 0...255, using: &random)
                case 1: input.remove(at: index)
                default: input.insert(input.randomElement(using: &random)!, at: index)
                }
            }
            let whole = parse(input)
            #expect(parse(input, pieces: { .random(in: 1...5, using: &random) }) == whole)
            #expect(!whole.commands.contains([]))
            if whole.violation != nil { violations += 1 }
        }
        #expect((500..<5_000).contains(violations))
    }

    @Test(arguments: [
        ("SET a  b\r\n", ["SET", "a", "b"]), ("\r\n*0\r\n*-1\r\nPING\n", ["PING"]), ("ECHO \"\"\n", ["ECHO", ""]),
        (#"ECHO "a\x41\n\"" 'it\'s \n'"# + "\n", ["ECHO", "aA\n\"", #"it's \n"#]),
    ])
    func `inline commands are split at spaces outside quotes`(input: String, expected: [String]) {
        #expect(parse(Array(input.utf8)) == Result(commands: [expected.map { Array($0.utf8) }]))
    }

    @Test(arguments: [
        ("*1048577\r\n", "invalid multibulk length"), ("*99999999999999999999\r\n", "invalid multibulk length"),
        ("*1\r\n*1\r\n", "expected '$', got '*'"), ("*1\r\n$-1\r\n", "invalid bulk length"),
        ("*1\r\n$33554433\r\n", "invalid bulk length: an argument is limited to 33554432 bytes"),
        ("*1\r\n$1\r\nab\r\n", "a bulk string is longer than its announced length"),
        ("SET \"a\"b\n", "unbalanced quotes in request"),
        (String(repeating: "a", count: 65_536), "too big inline request"),
    ])
    func `invalid input is a protocol violation`(input: String, reason: String) {
        #expect(parse(Array(input.utf8)) == Result(violation: reason))
    }

    @Test func `an unauthenticated client has lower limits`() {
        #expect(parse(Array("*11\r\n".utf8), isAuthenticated: false).violation == "unauthenticated multibulk length")
        #expect(
            parse(Array("*1\r\n$16385\r\n".utf8), isAuthenticated: false).violation == "unauthenticated bulk length")
    }

    @Test func `declared lengths do not cause allocation`() throws {
        var parser = RequestParser()
        Array("*1048576\r\n$33554432\r\n".utf8).withUnsafeBytes { parser.append($0) }
        #expect(try parser.next() == nil)
        #expect(parser.bufferedBytes == 0)
    }
}
