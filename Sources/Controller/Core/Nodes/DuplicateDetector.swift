import KVPlacement
import KVProtocols

/// Detects a second process that runs under a node's name (docs/maintainers/protocol.md, "Copies").
///
/// The name's *owner* is the process that is currently accepted under that name. A *rival* is another process that
/// claims the name while the owner's last heartbeat is still recent.
struct DuplicateDetector {
    enum Finding: Equatable {
        /// The owner may have exited just before this process started.
        case undecided
        /// The owner is still running, and this process cannot be a restart of the owner.
        case duplicate
        /// The owner is still running, and this process uses a copy of its data directory.
        case copy
    }

    private struct Rival {
        let process: (incarnation: UInt64, boot: UInt64, address: String)
        let since: Int
        /// `sentAt` is when the rival sent its first heartbeat, and `ownerSentAt` is when the owner sent a later
        /// heartbeat. Each is measured by the sender's clock.
        var sentAt: UInt64?
        var ownerSentAt: UInt64?
    }

    /// The number of rivals tracked per name. Several copies of one node must not keep evicting each other from the
    /// list.
    private static let maximumPerName: Int = 8

    private var rivals: [String: [Rival]] = [:]

    /// Whether the heartbeat's sender is a rival, which must not be accepted before the owner's heartbeats have
    /// stopped.
    /// - Parameter isOutdated: whether the sender's data directory is not the member's latest.
    static func isRival(_ heartbeat: Heartbeat, of known: NodeRecord, isOutdated: Bool, _ view: ClusterView) -> Bool {
        guard let lastHeard = view.detector.status(of: known.id)?.lastHeard,
            view.now - lastHeard < 3 * view.settings.heartbeatMilliseconds
        else { return false }
        let owner: Heartbeat? = view.reports[known.id]
        guard heartbeat.incarnation == known.incarnation else { return owner != nil }
        let (isMoved, isUnconfirmed) = (heartbeat.address != known.address, heartbeat.isUnconfirmed == true)
        if heartbeat.boot > known.boot { return owner?.isStopping != true && (isMoved || isOutdated || isUnconfirmed) }
        // A restarted process is unconfirmed until a controller accepts it or a peer reaches it. It never becomes
        // unconfirmed again, so an unconfirmed sender cannot be an owner that is already confirmed.
        return heartbeat.boot < known.boot || isMoved || isUnconfirmed && owner?.isUnconfirmed != true
    }

    /// Records the heartbeat of a rival, and classifies the rival by the evidence so far.
    /// - Returns: `nil` if the process is not a rival.
    mutating func examine(_ heartbeat: Heartbeat, of known: NodeRecord, isOutdated: Bool, _ view: ClusterView)
        -> Finding?
    {
        guard Self.isRival(heartbeat, of: known, isOutdated: isOutdated, view) else { return nil }
        let process = (heartbeat.incarnation, heartbeat.boot, heartbeat.address)
        let earlier: [Rival] = rivals[known.name] ?? []
        var rival: Rival = earlier.first { $0.process == process } ?? Rival(process: process, since: view.now)
        var isProven: Bool = false
        defer {
            // Forget a proven copy, because it identifies itself as a copy in later heartbeats. When the owner
            // restarts, it gets the copy's boot counter and perhaps its address, and must not inherit the evidence
            // against the copy.
            let others: ArraySlice<Rival> = earlier.filter { $0.process != process }.suffix(Self.maximumPerName)
            rivals[known.name] = Array(others) + (isProven ? [] : [rival])
        }
        rival.sentAt = rival.sentAt ?? heartbeat.wallMilliseconds
        guard let owner = view.reports[known.id], let lastHeard = view.detector.status(of: known.id)?.lastHeard,
            lastHeard > rival.since
        else { return .undecided }

        // The order of arrival does not prove a copy, because an exited process's heartbeat can arrive after its
        // successor's.
        if rival.ownerSentAt == nil, let first = rival.sentAt, let sent = owner.wallMilliseconds, sent > first {
            rival.ownerSentAt = sent
        }
        let isSameDirectory: Bool = heartbeat.incarnation == known.incarnation
        isProven = isSameDirectory && rival.ownerSentAt.map { heartbeat.wallMilliseconds ?? 0 > $0 } == true
        if isProven { return .copy }

        let cannotSucceed: Bool =
            !isSameDirectory || heartbeat.boot < known.boot
            || heartbeat.boot == known.boot && heartbeat.address != known.address
        return cannotSucceed ? .duplicate : .undecided
    }

    /// Forgets the name's rivals. Call it when the name has a new owner.
    mutating func forget(_ name: String) { rivals[name] = nil }
}
