import KVRedisCommands
import Testing

struct NumberTests {
    @Test(arguments: [0, 7, -1, 10, -100, Int64.max, Int64.min])
    func integersRoundTrip(number: Int64) {
        #expect(Bytes(integer: number).text == String(number))
        #expect(Bytes(String(number).utf8).asInteger == number)
    }

    @Test(arguments: [
        "", "-", "-0", "00", "01", "+1", " 1", "1 ", "1.0", "1\0", "9223372036854775808", "-9223372036854775809",
        "9999999999999999999", "18446744073709551617",
    ])
    func onlyCanonicalIntegersParse(text: String) { #expect(Bytes(text.utf8).asInteger == nil) }

    @Test(
        arguments: [
            (3, "3"), (-0.0, "-0"), (0.1, "0.1"), (1e17, "1e+17"), (1.5e300, "1.5e+300"), (.infinity, "inf"),
            (-.infinity, "-inf"),
        ] as [(Double, String)])
    func doublesRoundTrip(number: Double, text: String) {
        #expect(Bytes(double: number).text == text)
        #expect(Bytes(text.utf8).asDouble?.bitPattern == number.bitPattern)
    }

    @Test(arguments: ["", " 1", "1 ", "1\0", "nan", "-nan", "1e309", "1e-400", "1x", "(1"])
    func invalidDoublesAreRejected(text: String) { #expect(Bytes(text.utf8).asDouble == nil) }

    @Test func keywordsFoldOnlyASCIIAndSurviveAnyBytes() {
        #expect(Bytes("GeT@[É".utf8).keyword == "get@[É")
        #expect(Bytes(repeating: 0xFF, count: 200).keyword == String(repeating: "\u{FFFD}", count: 128))
    }

    @Test func readersRejectLengthsBeyondTheInput() throws {
        var bytes = Bytes()
        bytes.appendVarint(.max)
        var reader = ByteReader(bytes)
        #expect(try reader.varint() == .max)
        for input in [bytes, [2, 0], [0x80], Bytes(repeating: 0x80, count: 11)] {
            var reader = ByteReader(input)
            #expect(throws: MalformedBytes.self) { try reader.lengthPrefixed() }
        }
    }
}
