import KVPlacement
import KVProtocols

/// Classifies processes that claim a node name whose owner, the process currently accepted under that name, has sent a
/// heartbeat recently (docs/maintainers/protocol.md, "Copies").
struct DuplicateDetector {
    enum Finding: Equatable {
        /// The owner may have exited just before this process started.
        case undecided
        /// The owner is still running, and this process could not be its successor in any case.
        case duplicate
        /// The owner is still running, and this process uses a copy of its data directory.
        case copy
    }

    private struct Rival {
        let process: (incarnation: UInt64, boot: UInt64, address: String)
        let since: Int
        /// `sentAt` is when the process sent its first heartbeat, and `ownerSentAt` is when the owner sent a later
        /// heartbeat. Each is measured by the sender's clock.
        var sentAt: UInt64?
        var ownerSentAt: UInt64?
    }

    /// The number of rivals tracked per name. Several copies of one node must not keep evicting each other from the
    /// list.
    private static let maximumPerName: Int = 8

    private var rivals: [String: [Rival]] = [:]

    /// Whether the process must not be accepted before the owner's heartbeats have stopped.
    /// - Parameter isOutdated: whether its data directory is not the member's latest.
    static func isRival(_ heartbeat: Heartbeat, of known: NodeRecord, isOutdated: Bool, _ view: ClusterView) -> Bool {
        guard let lastHeard = view.detector.status(of: known.id)?.lastHeard,
            view.now - lastHeard < 3 * view.settings.heartbeatMilliseconds
        else { return false }
        let owner: Heartbeat? = view.reports[known.id]
        guard heartbeat.incarnation == known.incarnation else { return owner != nil }
        let (isMoved, isUnconfirmed) = (heartbeat.address != known.address, heartbeat.isUnconfirmed == true)
        if heartbeat.boot > known.boot { return owner?.isStopping != true && (isMoved || isOutdated || isUnconfirmed) }
        // A confirmed process never becomes unconfirmed again, so an unconfirmed sender is not the confirmed owner.
        return heartbeat.boot < known.boot || isMoved || isUnconfirmed && owner?.isUnconfirmed != true
    }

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
            // Forget a proven copy, because it identifies itself as a copy in later heartbeats. The owner's next start
            // has the same boot counter and perhaps the same address, and must not inherit the evidence.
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
