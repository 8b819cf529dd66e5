internal import Synchronization

/// Decides how fast the session requests of one node start their operations. Thread-safe.
///
/// A request starts more operations at each timer tick, even if none has finished, so that an unavailable partition
/// cannot hold up the renewal of the other keys. A few large requests would exhaust `max_inflight` that way, and
/// other clients would be rejected. So a node that is busy with sessions paces them like batches.
final class SessionPacer: Sendable {
    static let tickInterval: Duration = .milliseconds(50)
    /// The node is busy with sessions if this many of their operations are in flight, which one request never reaches.
    private static let busyThreshold: Int = 1_024
    /// The operations per tick. The busy pace is that of a stalled `BatchRun`.
    private static let pace: (usual: Int, busy: Int) = (128, 32)

    private let inFlight = Atomic(0)

    /// The number of operations that a request may start at this tick.
    /// - Parameter isStalled: whether none of the request's operations has finished since its previous tick.
    func operationsPerTick(isStalled: Bool) -> Int {
        if inFlight.load(ordering: .relaxed) < Self.busyThreshold { return Self.pace.usual }
        return isStalled ? Self.pace.busy : 0
    }

    func willStartOperation() { inFlight.add(1, ordering: .relaxed) }

    func didFinishOperation() { inFlight.subtract(1, ordering: .relaxed) }
}
