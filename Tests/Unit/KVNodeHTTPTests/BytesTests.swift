@testable import KVHTTP
import Testing

/// Code that scans eight bytes at a time must agree with a byte-by-byte scan.
@Suite struct BytesTests {
    private func eight(_ bytes: [UInt8]) -> EightBytes {
        bytes.withUnsafeBytes { EightBytes($0, at: 0) }
    }

    @Test(arguments: [
        (#"{"a":1,"b":{"a":1,"b":2,"c":3},"c":[{"a":1,"d":2},{"a":1,"d":2}],"d":4}"#, true),
        (#"{"a":1,"b":{"x":1,"y":2},"b":3}"#, false), (#"{"a":1,"b":2,"\u0062":3}"#, false),
        (#"{"a":{"x":1,"y":2,"y":3}}"#, false),
    ])
    func `a name is a duplicate only within its own object`(text: String, isValid: Bool) {
        let isAccepted = Array(text.utf8).withUnsafeBytes { bytes in
            var json = JSONScanner(bytes)
            return (try? json.skipValue()) == 0..<bytes.count
        }
        #expect(isAccepted == isValid)
    }

    @Test func `word-wide byte checks detect every byte value at each of the eight positions`() {
        for neighbour in [0x20, 0x21, 0x41, 0x7E] as [UInt8] {
            for byte in UInt8.min...UInt8.max {
                for place in 0..<8 {
                    var bytes = [UInt8](repeating: neighbour, count: 8)
                    bytes[place] = byte
                    let text = eight(bytes)
                    #expect((text.maskBelow(0x20) != 0) == bytes.contains { $0 < 0x20 })
                    #expect((text.maskEqual(to: 0x22) != 0) == bytes.contains(0x22))
                    #expect((text.nonASCII != 0) == bytes.contains { $0 > 127 })
                    #expect((text.maskDELOrNonASCII != 0) == bytes.contains { $0 >= 127 })
                }
            }
        }
    }

    @Test func `strings are scanned correctly for any length and any position of a special byte`() throws {
        for length in 0..<20 {
            for place in 0..<max(1, length) {
                for odd in ["é", "\\n", "\\\\", "\u{7F}", " ", "\u{1}"] {
                    let plain = String(repeating: "a", count: length)
                    let text = plain.prefix(place) + odd + plain.dropFirst(place)
                    let read = Array("\"\(text)\",\"".utf8).withUnsafeBytes { bytes in
                        var scanner = JSONScanner(bytes)
                        return try? scanner.string()
                    }
                    let expected = String(text).replacing("\\n", with: "\n").replacing("\\\\", with: "\\")
                    #expect(read == (odd == "\u{1}" ? nil : Array(expected.utf8)))
                }
                var broken = Array("\"\(String(repeating: "a", count: length + 1))\"".utf8)
                broken[place + 1] = 0xC3
                #expect(throws: JSONError.self) {
                    try broken.withUnsafeBytes { bytes in
                        var scanner = JSONScanner(bytes)
                        _ = try scanner.string()
                    }
                }
            }
        }
    }

    @Test func `a sink holds all written bytes, regardless of size`() {
        var (sink, expected) = (ByteSink(capacity: 0), [UInt8]())
        for number in [0, 9, 10, 99, 100, 4_711, UInt64.max - 1, .max] {
            sink.append(decimal: number)
            expected += Array(String(number).utf8)
            sink.append(UInt8(ascii: " "))
            expected.append(UInt8(ascii: " "))
        }
        for length in [0, 1, 31, 500] {
            let text = String(repeating: "ä", count: length)
            sink.append(text: text)
            expected += Array(text.utf8)
            sink.append("; ")
            expected += Array("; ".utf8)
            sink.append(expected)
            expected += expected
        }
        #expect(sink.count == expected.count)
        #expect(sink.finish() == expected)
        #expect(sink.finish().isEmpty)
        sink.append("earlier")
        sink.removeAll(reserving: 2)
        sink.append("next")
        sink.withBytes { #expect(Array($0) == Array("next".utf8)) }
    }

    @Test func `request IDs are unique and valid`() {
        let ids = RequestIDs()
        let names = (0..<2_000).map { _ in ids.make() }
        #expect(Set(names).count == names.count)
        #expect(names.allSatisfy(RequestIDs.isValid))
        #expect(names.allSatisfy { $0.utf8.count <= 15 })
    }
}
