/// The monotonic and wall clocks of a node. A simulation replaces them with simulated clocks.
package struct NodeClock: Sendable {
    package let monotonicNanoseconds: @Sendable () -> UInt64
    /// Returns the milliseconds since 1970. Only key expiry depends on this clock.
    package let wallMilliseconds: @Sendable () -> UInt64

    package init(
        monotonicNanoseconds: @escaping @Sendable () -> UInt64, wallMilliseconds: @escaping @Sendable () -> UInt64
    ) {
        self.monotonicNanoseconds = monotonicNanoseconds
        self.wallMilliseconds = wallMilliseconds
    }

    package static let system = NodeClock(
        monotonicNanoseconds: { Clocks.monotonicNanoseconds() }, wallMilliseconds: { Clocks.wallMilliseconds() })

    package func monotonicMilliseconds() -> UInt64 { monotonicNanoseconds() / 1_000_000 }
}
