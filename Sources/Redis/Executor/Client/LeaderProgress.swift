import KVOperations
import KVProtocols

/// Probes whether the executor is making progress with long work, so that requests can wait beyond their timeout. Times
/// are in milliseconds.
final class LeaderProgress {
    /// The maximum time that a request waits beyond its timeout. The largest requests take minutes on the file backend.
    private static let maximumExtension: UInt64 = 1_800_000

    /// When the executor last reported that it was committing a `WriteSet`, which takes several transactions.
    private(set) var lastSeenCommittingAt: UInt64?
    private let messageSender: MessageSender
    private var extendedUntil: UInt64 = 0
    /// When the next probe may be sent; `nil` while a probe is outstanding.
    private var nextProbeAt: UInt64? = 0

    init(_ messageSender: MessageSender) { self.messageSender = messageSender }

    /// Returns the deadline, extended while the executor or a transfer is making progress.
    /// - Parameter transferEndsAt: when a large message is expected to have arrived.
    func extendedDeadline(_ deadline: UInt64, transferEndsAt: UInt64 = 0) -> UInt64 {
        let uploadEnd: UInt64 = messageSender.partAcceptedAt.map { $0 + 2 * messageSender.settings.timeout } ?? 0
        return max(deadline, min(max(extendedUntil, transferEndsAt, uploadEnd), deadline + Self.maximumExtension))
    }

    /// Sends a probe if a request with this deadline has used a quarter of its timeout.
    func probeIfNeeded(_ deadline: UInt64, now: UInt64) {
        let timeout: UInt64 = messageSender.settings.timeout
        guard now + timeout * 3 / 4 >= deadline, let dueAt = nextProbeAt, now >= dueAt else { return }
        nextProbeAt = nil
        messageSender.send(.probe, timeout: timeout) { [self] reply in
            let now: UInt64 = messageSender.host.now
            nextProbeAt = now + timeout / 8
            guard case .response(let bytes) = reply, let activity = bytes.first.flatMap(Activity.init),
                activity != .ordinary
            else { return }
            // Twice the timeout leaves one full timeout for the reply, or for a failover.
            extendedUntil = now + 2 * timeout
            if activity == .committingWriteSet { lastSeenCommittingAt = now }
        }
    }
}
