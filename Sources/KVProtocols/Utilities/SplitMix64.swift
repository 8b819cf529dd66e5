/// A small, seeded random number generator (Steele, Lea, Flood, 2014) that produces the same sequence on every
/// platform. Never use it for secrets.
package struct SplitMix64: RandomNumberGenerator, Hashable, Sendable {
    private var state: UInt64

    package init(seed: UInt64) { state = seed }

    package mutating func next() -> UInt64 {
        state &+= 0x9E37_79B9_7F4A_7C15
        var mixed = state
        mixed = (mixed ^ mixed >> 30) &* 0xBF58_476D_1CE4_E5B9
        mixed = (mixed ^ mixed >> 27) &* 0x94D0_49BB_1331_11EB
        return mixed ^ mixed >> 31
    }

    /// Returns a random number in `0..<bound`, or 0 if `bound` is 0.
    package mutating func below(_ bound: UInt64) -> UInt64 {
        bound == 0 ? 0 : next() % bound
    }

    /// Returns a random number in `0..<bound`, or 0 if `bound` is 0. `bound` must not be negative.
    package mutating func below(_ bound: Int) -> Int { Int(below(UInt64(bound))) }
}
