/// The clocks of a node. A simulation replaces them with simulated clocks.
package struct NodeClock: Sendable {
    package let monotonicNanoseconds: @Sendable () -> UInt64
    /// The time for expiry. All parts of a node must share it.
    package let cluster: ClusterClock

    package init(monotonicNanoseconds: @escaping @Sendable () -> UInt64, cluster: ClusterClock) {
        self.monotonicNanoseconds = monotonicNanoseconds
        self.cluster = cluster
    }

    /// The clocks of a machine that is never suspended.
    package init(
        monotonicNanoseconds: @escaping @Sendable () -> UInt64, wallMilliseconds: @escaping @Sendable () -> UInt64
    ) {
        self.init(
            monotonicNanoseconds: monotonicNanoseconds,
            cluster: ClusterClock(
                bootMicroseconds: { monotonicNanoseconds() / 1_000 }, wallMicroseconds: { wallMilliseconds() * 1_000 }))
    }

    /// The operating system's clocks. Each value has its own `cluster`, because a process can run several nodes.
    package static var system: NodeClock {
        NodeClock(
            monotonicNanoseconds: { Clocks.monotonicNanoseconds() },
            cluster: ClusterClock(
                bootID: Clocks.bootID, bootMicroseconds: { Clocks.bootMicroseconds() },
                wallMicroseconds: { Clocks.wallMicroseconds() }))
    }

    package func monotonicMilliseconds() -> UInt64 { monotonicNanoseconds() / 1_000_000 }
    /// The machine's own time, in milliseconds since 1970. It may be wrong, so expiry uses `cluster`.
    package func wallMilliseconds() -> UInt64 { cluster.wallMicroseconds() / 1_000 }
}
