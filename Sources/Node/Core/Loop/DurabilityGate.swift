import KVProtocols
import KVReplication
import NIOCore

/// Holds each acknowledgement back until the journal is durable up to the journal position that it depends on. This is
/// the one place that enforces "acknowledge only after fsync".
struct DurabilityGate {
    struct HeldMessage {
        var position: UInt64
        let partition: PartitionID
        var outgoing: Outgoing
    }

    /// The maximum number of held messages, at about 200 bytes each. A limit is needed because the journal may stall
    /// for hours when the disk is full.
    static let maximumHeld = 65_536

    /// The held messages, oldest first. Unlike a `CircularBuffer`, an array lets `release` inspect an element and move
    /// it out without copying it.
    private var held: [HeldMessage] = []
    /// The number of elements at the front of `held` that have been released. `release` removes them all together when
    /// it reaches a message that is not yet durable, or the end of the array.
    private var releasedCount: Int = 0
    private var waiters = CircularBuffer<(position: UInt64, completion: @Sendable (Bool) -> Void)>()
    private var isWaitingCancelled = false
    /// The number of messages that were dropped because `maximumHeld` was reached.
    private(set) var droppedCount: UInt64 = 0

    /// Holds a message until its position is durable.
    /// - Parameter isDroppable: whether the message may be dropped at the limit. Peers resend requests that get no
    ///   response. A node's messages to itself are never resent, and their number is bounded by its proposals.
    mutating func hold(_ message: consuming HeldMessage, isDroppable: Bool) {
        guard held.count - releasedCount < Self.maximumHeld || !isDroppable else { return droppedCount += 1 }
        held.append(message)
    }

    /// Releases and returns the oldest held message if its position is durable. Returns `nil` otherwise. A run of
    /// durable votes for consecutive proposals becomes one message.
    mutating func release(upTo durable: UInt64) -> HeldMessage? {
        guard releasedCount < held.count, held[releasedCount].position <= durable else {
            if releasedCount > 0 { held.removeFirst(exchange(&releasedCount, with: 0)) }
            return nil
        }
        var first = HeldMessage(
            position: held[releasedCount].position, partition: held[releasedCount].partition,
            outgoing: held[releasedCount].outgoing.take())
        releasedCount += 1
        guard case .accepted(let start) = first.outgoing.message else { return first }
        var end: UInt64 = start &+ 1
        while start < end, end < .max, isNextVote(for: end, like: first), held[releasedCount].position <= durable {
            (first.position, first.outgoing.message) = (held[releasedCount].position, .applied(start..<end + 1))
            (releasedCount, end) = (releasedCount + 1, end + 1)
        }
        return first
    }

    private func isNextVote(for sequence: UInt64, like other: borrowing HeldMessage) -> Bool {
        guard releasedCount < held.count, held[releasedCount].partition == other.partition,
            case .accepted(sequence) = held[releasedCount].outgoing.message
        else { return false }
        return held[releasedCount].outgoing.to == other.outgoing.to
            && held[releasedCount].outgoing.header == other.outgoing.header
    }

    mutating func dropMessages() { (held, releasedCount) = ([], 0) }

    /// Calls `completion` once the journal is durable up to `position`.
    /// - Parameter completion: receives `false` if the wait is cancelled before the position is durable.
    mutating func wait(for position: UInt64, completion: @escaping @Sendable (Bool) -> Void) {
        waiters.append((position, completion))
    }

    /// Cancels current and future waits. They complete at the next `resumeWaiters`.
    mutating func cancelWaiting() { isWaitingCancelled = true }

    mutating func resumeWaiters(durable: UInt64) {
        while let first = waiters.first, first.position <= durable || isWaitingCancelled {
            waiters.removeFirst()
            first.completion(first.position <= durable)
        }
    }

    /// Returns a description of each violated invariant. Call it at the end of a turn.
    func checkInvariants(durable: UInt64, appended: UInt64) -> [String] {
        [held[releasedCount...].map(\.position), waiters.map(\.position)].compactMap { positions in
            let bounded = [durable + 1] + positions + [appended]
            return positions.isEmpty || zip(bounded, bounded.dropFirst()).allSatisfy(<=)
                ? nil : "the gate's positions are not ascending between \(durable) and \(appended)"
        }
    }
}
