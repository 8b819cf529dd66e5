import KVSnapshot
import Testing

@Suite struct VersionFloorTests {
    private let now: UInt64 = 1_800_000_000_000

    @Test(arguments: [0, 7, 9_999_999_999_999, 19_999_999_999_999, 1 << 60] as [UInt64], [0, UInt64.max])
    func `the floor allows for nine recoveries of the original with any clock`(counter: UInt64, clock: UInt64) throws {
        let floor = try #require(VersionFloor.firstCounterAbove(counter, now: clock))
        #expect(floor > counter + 10_000_000_000_000 && floor <= 1 << 61)
    }

    @Test func `a later restore gets a higher floor, even from an older snapshot`() {
        #expect(
            VersionFloor.firstCounterAbove(5, now: now + 60_000) == VersionFloor.firstCounterAbove(900_000, now: now)!
                + 60_000)
    }

    @Test func `the floor is still exact as a floating-point number after 450 restores`() {
        let last = (0..<450).reduce(UInt64(1)) { counter, _ in VersionFloor.firstCounterAbove(counter, now: now)! }
        #expect(last < 1 << 53)
        #expect(VersionFloor.firstCounterAbove(.max, now: now) == nil)
    }
}
