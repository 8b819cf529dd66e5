import KVRedisCommands
import Testing

struct FloatIncrementTests {
    private let redis = MemoryDatabase()

    /// The sums are those of Redis 7.0 on x86-64.
    @Test(arguments: [
        ("0.1", "0.2", "0.3"), ("1000.1", "0.1", "1000.19999999999999996"), ("5.0e3", "+2E2", "5200"),
        ("1", "-1.1", "-0.1"), ("-0", "-1e-30", "0"), (".5", "5.", "5.5"), ("0x1.8p1", "0X10", "19"),
        ("18446744073709551615", "0.5", "18446744073709551616"),
        ("18446744073709551614", "0.5", "18446744073709551614"),
        ("1e30", "1", "1000000000000000000024696061952"), ("1e4932", "-1e4932", "0"),
        ("0e99999999999999999999", "1", "1"),
        ("0x1p-18", "0", "0.00000381469726562"), ("1e-4950", "0", "0"),
    ])
    func sumsMatchLongDouble(current: String, increment: String, sum: String) {
        redis("SET", "k", current)
        #expect(redis("INCRBYFLOAT", "k", increment) == .text(sum))
        #expect(redis("GET", "k") == .text(sum))
    }

    @Test(arguments: [
        "", " 1", "1 ", "1\0", ".", "-", "1e", "1e+", "1.2.3", "0x", "nan", "infinit", "1e4933", "0x1p-16446",
        "1e99999999999999999999", String(repeating: "0", count: 5_120),
    ])
    func invalidNumbersAreRejected(text: String) {
        #expect(redis("INCRBYFLOAT", "k", text) == CommandError.notAFloat.reply)
        redis("SET", "k", text)
        #expect(redis("INCRBYFLOAT", "k", 1) == CommandError.notAFloat.reply)
    }

    @Test func infiniteSumsAreRejected() {
        redis.expectSession(
            """
            INCRBYFLOAT k -Infinity => ERR increment would produce NaN or Infinity
            SET k 1e4932 => OK
            INCRBYFLOAT k 1e4932 => ERR increment would produce NaN or Infinity
            GET k => '1e4932'
            """)
    }
}
