import KVProtocols
import KVStorage
import KVPeers
import Logging

/// Detects, without a controller, that this node's data directory was restored from an older copy.
///
/// Nodes announce their journal positions (marks) to each other. On each new link, the peer sends the mark that it
/// remembers for this node, and this node looks for that mark in its own history. If the mark is missing, the node
/// stops voting until the controller has assigned it a new ID or incarnation.
final class RollbackGuard {
    static let historyName = "journal_history"
    /// The minimum time between two announcements to a peer, in milliseconds.
    private static let announceInterval: UInt64 = 1_000
    private static let queryInterval: UInt64 = 250

    private let context: CoreContext
    private let cluster: ClusterState
    private let peers: Peers
    private let startedWithoutMap: Bool
    private var history: JournalHistory
    private var peerMarks: PeerMarks
    private var gate: StartGate
    /// The journal position at which the history was saved after the node's current start was added to it; `nil` until
    /// then.
    private var startPosition: UInt64?
    /// The position of the last journal entry other than a save of the peers' marks. If the positions of those saves
    /// were announced, each would cause another save on every peer, and an idle cluster would never stop writing.
    private var latestChangePosition: UInt64 = 0
    private var positionAtLastTick: UInt64 = 0
    private var announced: [NodeID: (mark: JournalMark, at: UInt64)] = [:]
    private var nextExchangeAt: UInt64 = 0

    init(_ stored: ClusterState.Stored, context: CoreContext, cluster: ClusterState, peers: Peers) {
        self.context = context
        self.cluster = cluster
        self.peers = peers
        startedWithoutMap = stored.map == nil
        history = stored.journalHistory
        peerMarks = PeerMarks(stored.peerMarks)
        let others = stored.map?.nodes.map(\.id).filter { $0 != cluster.me }
        let sameMachineNodes = stored.map?.nodes.filter {
            context.settings.isolatesZones && $0.zone == context.settings.zone
        }
        gate = StartGate(
            peers: others,
            sameMachinePeers: Set(sameMachineNodes?.map(\.id) ?? []),
            now: context.now)
        for mark in stored.peerMarks { peers.links.remember(mark) }
        saveHistoryOnce()
    }

    private var isEnabled: Bool { cluster.map != nil }
    /// Whether the data directory is new or the controller has accepted it, and no peer has found a rollback. A peer's
    /// confirmation is not enough, because that peer may have missed everything since a copy was made.
    var isDirectoryConfirmed: Bool { (startedWithoutMap || gate.isConfirmedByController) && !cluster.isRolledBack }
    var allowsElections: Bool { gate.allowsElections(now: context.now) }
    func allowsVotes(with peer: NodeID) -> Bool { gate.allowsVotes(with: peer, now: context.now) }
    var allowsSystemVotes: Bool { gate.allowsSystemVotes(among: cluster.map?.system?.everyone ?? [], now: context.now) }
    func recordControllerConfirmation() { gate.recordControllerConfirmation() }

    /// Sends a newly connected peer the mark that this node remembers for it. Call this before anything else is sent to
    /// the peer, because the peer drops replication messages until it has received the mark.
    func peerConnected(_ peer: NodeID) {
        announced[peer] = nil
        guard isEnabled else { return }
        peers.post(.journal(.lastKnownMark(peerMarks[peer])), to: peer)
        if !gate.isConfirmed(by: peer) { peers.post(.journal(.query), to: peer) }
    }

    /// Handles a peer's message about journal marks. Returns whether the message has revealed a rollback.
    func receive(_ message: JournalMessage, from peer: NodeID) -> Bool {
        switch message {
        case .query:
            peers.post(.journal(.lastKnownMark(peerMarks[peer])), to: peer)
        case .reached(let mark):
            guard mark.node == peer else { break }
            peerMarks.remember(mark)
            peers.links.remember(mark)
        case .lastKnownMark(let mark?)
        where mark.belongs(to: cluster.identity) && !history.contains(mark, durable: context.storage.durablePosition):
            guard !cluster.isRolledBack else { break }
            recordRollback(missingMark: mark, reportedBy: peer)
            return true
        case .lastKnownMark:
            gate.recordConfirmation(from: peer, now: context.now)
        }
        return false
    }

    func tick() {
        guard context.now >= nextExchangeAt, isEnabled else { return }
        nextExchangeAt = context.now + Self.queryInterval
        saveHistoryOnce()
        if context.storage.appendedPosition != positionAtLastTick {
            latestChangePosition = context.storage.appendedPosition
        }
        peerMarks.save(in: context, map: cluster.map, immediately: false)
        positionAtLastTick = context.storage.appendedPosition
        // A node that the controller or a peer has rejected must not announce new marks. They would overwrite the marks
        // that its peers remember, which are the evidence of its rollback.
        if cluster.rejectionReason == nil { exchangeMarks() }
    }

    func stop() {
        if isEnabled { peerMarks.save(in: context, map: cluster.map, immediately: true) }
    }

    private func exchangeMarks() {
        let (durable, now) = (context.storage.durablePosition, context.now)
        for peer in peers.connected.filter({ !gate.isConfirmed(by: $0) }).sorted() {
            peers.post(.journal(.query), to: peer)
        }
        guard let startPosition, durable >= startPosition,
            let mark = history.mark(min(latestChangePosition, durable), of: cluster.identity)
        else { return }
        let peersToUpdate = peers.connected.filter { peer in
            announced[peer].map { $0.mark != mark && now >= $0.at + Self.announceInterval } ?? true
        }
        for peer in peersToUpdate.sorted() where gate.isConfirmed(by: peer) && allowsVotes(with: peer) {
            announced[peer] = (mark, now)
            peers.post(.journal(.reached(mark)), to: peer)
        }
    }

    private func saveHistoryOnce() {
        guard startPosition == nil, isEnabled else { return }
        context.save(history, as: Self.historyName)
        startPosition = context.storage.appendedPosition
    }

    /// Records and logs that this node was rolled back.
    private func recordRollback(missingMark mark: JournalMark, reportedBy: NodeID) {
        history.lost = mark
        cluster.recordRollback(evidence: mark)
        context.save(history, as: Self.historyName)
        context.logger.error(
            "\(ClusterState.rollbackReason)",
            metadata: [
                "kv.peer": "\(cluster.name(of: reportedBy) ?? reportedBy.description)", "lost_boot": "\(mark.boot)",
                "lost_position": "\(mark.position)",
            ])
    }
}
