import KVPlacement
import KVProtocols

/// Detects a second process that runs under a node's name (docs/maintainers/protocol.md, "Copies").
///
/// The name's *owner* is the process that is currently accepted under that name. A *rival* is another process that
/// claims the name while the owner's last heartbeat is still recent. A process's `incarnation` identifies its data
/// directory, and `boot` counts how often that directory has been opened.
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
        let firstSeenAt: Int
        /// `firstSentAt` is when the rival sent its first heartbeat. `ownerSentAt` is when the owner was first seen to
        /// send a heartbeat after that. Each time is by the wall clock of that heartbeat's sender.
        var firstSentAt: UInt64?
        var ownerSentAt: UInt64?
    }

    /// The number of rivals tracked per name. Several copies of one node must not keep evicting each other from the
    /// list.
    private static let maximumRivalsPerName: Int = 8

    private var rivals: [String: [Rival]] = [:]

    /// Whether the heartbeat's sender is a rival, which must not be accepted before the owner's heartbeats have
    /// stopped.
    /// - Parameter isOutdated: whether the sender's data directory is not the member's latest.
    static func isRival(_ heartbeat: Heartbeat, of record: NodeRecord, isOutdated: Bool, _ view: ClusterView) -> Bool {
        guard let lastHeartbeatAt = view.detector.status(of: record.id)?.lastHeartbeatAt,
            view.now - lastHeartbeatAt < 3 * view.settings.heartbeatMilliseconds
        else { return false }
        let owner: Heartbeat? = view.heartbeats[record.id]
        guard heartbeat.incarnation == record.incarnation else { return owner != nil }
        let (hasNewAddress, isUnconfirmed) = (heartbeat.address != record.address, heartbeat.isUnconfirmed == true)
        if heartbeat.boot > record.boot {
            return owner?.isStopping != true && (hasNewAddress || isOutdated || isUnconfirmed)
        }
        // A restarted process is unconfirmed until a controller accepts it or a peer reaches it. A confirmed process
        // never becomes unconfirmed again. If the owner is confirmed, an unconfirmed sender is therefore a different
        // process.
        return heartbeat.boot < record.boot || hasNewAddress || isUnconfirmed && owner?.isUnconfirmed != true
    }

    /// Records the heartbeat of a rival, and classifies the rival by the evidence so far.
    /// - Returns: `nil` if the process is not a rival.
    mutating func classify(_ heartbeat: Heartbeat, of record: NodeRecord, isOutdated: Bool, _ view: ClusterView)
        -> Finding?
    {
        guard Self.isRival(heartbeat, of: record, isOutdated: isOutdated, view) else { return nil }
        let process = (heartbeat.incarnation, heartbeat.boot, heartbeat.address)
        let earlier: [Rival] = rivals[record.name] ?? []
        var rival: Rival = earlier.first { $0.process == process } ?? Rival(process: process, firstSeenAt: view.now)
        var isProvenCopy: Bool = false
        defer {
            // Forget a proven copy, because it identifies itself as a copy in later heartbeats. Keeping it would be
            // harmful: after a restart, the owner has the same boot counter as the copy, and perhaps the same address,
            // so the evidence against the copy would count against the owner.
            let others: ArraySlice<Rival> = earlier.filter { $0.process != process }.suffix(Self.maximumRivalsPerName)
            rivals[record.name] = Array(others) + (isProvenCopy ? [] : [rival])
        }
        rival.firstSentAt = rival.firstSentAt ?? heartbeat.wallMilliseconds
        guard let owner = view.heartbeats[record.id],
            let lastHeartbeatAt = view.detector.status(of: record.id)?.lastHeartbeatAt,
            lastHeartbeatAt > rival.firstSeenAt
        else { return .undecided }

        // Compare the times at which the heartbeats were sent, in the order rival, owner, rival. Their order of arrival
        // does not prove a copy, because an exited process's heartbeat can arrive after its successor's.
        if rival.ownerSentAt == nil, let first = rival.firstSentAt, let sent = owner.wallMilliseconds, sent > first {
            rival.ownerSentAt = sent
        }
        let isSameDirectory: Bool = heartbeat.incarnation == record.incarnation
        isProvenCopy = isSameDirectory && rival.ownerSentAt.map { heartbeat.wallMilliseconds ?? 0 > $0 } == true
        if isProvenCopy { return .copy }

        let cannotBeRestart: Bool =
            !isSameDirectory || heartbeat.boot < record.boot
            || heartbeat.boot == record.boot && heartbeat.address != record.address
        return cannotBeRestart ? .duplicate : .undecided
    }

    /// Forgets the name's rivals. Call it when the name has a new owner.
    mutating func forget(_ name: String) { rivals[name] = nil }
}
