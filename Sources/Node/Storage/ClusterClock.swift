import Synchronization

/// A node's only source of the time for expiry. The core sets it (`TimeKeeper`), and any thread may read it. Until it
/// is set, it shows the wall clock.
package final class ClusterClock: Sendable {
    private static let unset = Int64.min

    /// The time since the machine started, including suspensions.
    package let bootMicroseconds: @Sendable () -> UInt64
    /// Changes when `bootMicroseconds` starts again; `nil` if that is unknown.
    package let bootID: String?
    /// The machine's own time since 1970.
    package let wallMicroseconds: @Sendable () -> UInt64
    private let offset = Atomic<Int64>(unset)
    /// The range of the wall clock's offsets from which expiry times were computed. That clock may jump meanwhile.
    private let usedWallOffsets = Mutex<ClosedRange<Int64>?>(nil)

    package init(
        bootID: String? = nil, bootMicroseconds: @escaping @Sendable () -> UInt64,
        wallMicroseconds: @escaping @Sendable () -> UInt64
    ) {
        self.bootID = bootID
        self.bootMicroseconds = bootMicroseconds
        self.wallMicroseconds = wallMicroseconds
    }

    /// The cluster's time, in milliseconds since 1970.
    package func milliseconds() -> UInt64 { milliseconds(offset: offset.load(ordering: .relaxed)) }

    /// The expiry time for a TTL that starts now.
    package func expiry(afterMilliseconds ttl: UInt64) -> UInt64 {
        if case let known = offset.load(ordering: .relaxed), known != Self.unset {
            return milliseconds(offset: known) + ttl
        }
        return usedWallOffsets.locked { range in
            if case let known = offset.load(ordering: .relaxed), known != Self.unset {
                return milliseconds(offset: known) + ttl
            }
            let wall: UInt64 = wallMicroseconds()
            let used: Int64 = Int64(clamping: wall) - Int64(clamping: bootMicroseconds())
            range = min(range?.lowerBound ?? used, used)...max(range?.upperBound ?? used, used)
            return wall / 1_000 + ttl
        }
    }

    /// - Parameter offset: the cluster's time minus `bootMicroseconds`; `nil` to show the wall clock.
    /// - Returns: if this call replaces the wall clock, the largest error of the expiry times that were computed from
    ///   that clock, in milliseconds; otherwise 0.
    package func set(offset: Int64?) -> UInt64 {
        usedWallOffsets.locked { range in
            self.offset.store(offset ?? Self.unset, ordering: .relaxed)
            guard let offset, let used = range.take() else { return 0 }
            return max((used.lowerBound - offset).magnitude, (used.upperBound - offset).magnitude) / 1_000
        }
    }

    private func milliseconds(offset: Int64) -> UInt64 {
        (offset == Self.unset ? wallMicroseconds() : UInt64(clamping: Int64(clamping: bootMicroseconds()) + offset))
            / 1_000
    }
}
