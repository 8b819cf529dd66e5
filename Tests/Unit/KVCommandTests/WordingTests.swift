import KVEssentials
import Testing

@Suite struct WordingTests {
    @Test(arguments: [
        (0, "0 B"), (1023, "1023 B"), (1024, "1 KiB"), (1536, "1.5 KiB"), (1_090_000, "1.04 MiB"),
        (1_048_575, "1 MiB"), (14_470_000, "13.8 MiB"), (-2048, "-2 KiB"), (5 << 40, "5 TiB"), (Int.max, "8192 PiB"),
    ])
    func `a size gets the largest unit that fits`(_ count: Int, _ text: String) {
        #expect(Wording.bytes(count) == text)
    }

    @Test func `columns are as wide as their longest cell`() {
        let rows = [["key", "n", "x"], ["é", "100", "yz"]]
        #expect(Wording.table(rows) == ["key  n    x", "é    100  yz"])
        #expect(Wording.table(alignedRight: rows) == ["key    n   x", "é    100  yz"])
    }
}
