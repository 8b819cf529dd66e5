import Testing

@testable import KVReplication

struct CounterTests {
    /// Released versions parsed counters with the standard library.
    @Test(arguments: [
        "", "+", "-", "0", "-0", "+0", "007", "-007", "+7", "--7", "+-7", " 7", "7 ", "7.0", "1e3", "0x1", "/", ":",
        "٣",
        "9223372036854775807", "9223372036854775808", "-9223372036854775808", "-9223372036854775809",
        "92233720368547758070", String(repeating: "0", count: 5_000) + "12", "00-1",
    ])
    func countersAreParsedAsByTheStandardLibrary(text: String) {
        #expect(Int64(counter: Array(text.utf8)) == Int64(text))
    }
}
