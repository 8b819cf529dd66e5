import KVProtocols
import KVStorage
import KVSystem
import Synchronization

/// A node's relation to its controller: whether it trusts it, and what it has to report besides figures. The heartbeats
/// write it; the node's status reads it.
final class ControllerBond: Sendable {
    private struct State {
        var trust = ControllerTrust()
        var position: StartPosition
        var objection: ControllerTrust.Objection?
        var sentence: String?
        var successionReason: String?
        /// The controller that must be sent this node's holdings; 0 means whichever answers next.
        var owed: UInt64?
        /// The last controller that was sent the holdings without having asked.
        var told: UInt64?
        var checksum: (cluster: UInt64, epoch: UInt64, value: UInt32)?
        var aside: [String]?
        var asideSeen: UInt64 = 0
        var trafficAt: UInt64 = 0
    }

    /// The interval between checks whether a person has removed the folders that were set aside.
    private static let asideMilliseconds: UInt64 = 10_000
    private static let trafficMilliseconds: UInt64 = 4_900

    private let folder: DataFolder
    private let state: Mutex<State>

    /// - Parameter found: the journal's position before this process wrote anything.
    init(folder: DataFolder, found: UInt64) {
        self.folder = folder
        state = Mutex(State(position: StartPosition(found: found)))
    }

    /// Why the controller's last answer was ignored, in a sentence for a person.
    var complaint: String? { state.locked { $0.sentence } }

    /// Why this node has to start again with an empty folder; `nil` while it need not.
    var successionReason: String? { state.locked { $0.successionReason } }

    /// Judges an answer.
    /// - Returns: whether it counts, and the objection to it when that is a new one.
    func weigh(
        _ reply: HeartbeatReply, cluster: UInt64, epoch: UInt64, now: UInt64
    ) -> (isHeeded: Bool, news: String?) {
        state.locked { state in
            if let ballot = reply.ballot, ballot != .zero {
                let isForeign = reply.cluster != cluster
                guard isForeign || state.trust.follow(ballot, now: now) else { return (false, nil) }
            } else if let number = reply.controller {
                state.trust.hear(number, now: now)
            }
            let objection = state.trust.objection(to: reply, cluster: cluster, epoch: epoch)
            let isNews = objection != state.objection
            state.objection = objection
            state.sentence = objection?.sentence(cluster: cluster, epoch: epoch)
            return (objection == nil, isNews ? state.sentence : nil)
        }
    }

    /// The journal position to show to the controller: see `StartPosition`.
    func shownPosition(_ durable: UInt64) -> UInt64 { state.locked { $0.position.shown(durable) } }
    func welcomed() { state.locked { $0.position.welcomed() } }

    /// When this is not `nil`, the next heartbeat carries this node's holdings.
    var owed: UInt64? { state.locked { $0.owed } }

    /// - Parameter controller: is sent the holdings once, without having asked; 0 when the controller asked for them.
    func oweHoldings(to controller: UInt64 = 0) {
        state.locked { state in
            guard controller == 0 || state.told != controller else { return }
            state.owed = controller
        }
    }

    /// The heartbeat with the holdings has arrived.
    func delivered(_ owed: UInt64?) {
        state.locked { state in
            guard let owed else { return }
            state.owed = nil
            if owed != 0 { state.told = owed }
        }
    }

    /// The checksum of the node's map. O(partitions) for a new map, O(1) after that.
    func checksum(of map: ClusterMap) -> UInt32 {
        state.locked { state in
            if let known = state.checksum, known.cluster == map.cluster, known.epoch == map.epoch { return known.value }
            let value = map.checksum
            state.checksum = (map.cluster, map.epoch, value)
            return value
        }
    }

    /// The folders that hold this node's earlier data, set aside when it started again as a new member; `nil` when a
    /// person has removed them all. Reads the disk every 10 seconds at most.
    func setAside(now: UInt64) -> [String]? {
        let known = state.locked { state -> [String]? in
            if state.aside != nil, now < state.asideSeen + Self.asideMilliseconds { return state.aside }
            state.asideSeen = now
            return nil
        }
        if let known { return known.isEmpty ? nil : known }
        // Only a start adds folders, so the whole data folder, which may be long, is listed once.
        let found = folder.keptAside(of: state.locked { $0.aside })
        state.locked { $0.aside = found }
        return found.isEmpty ? nil : found
    }

    /// Whether the controller is to hear of the clients' operations again: every 5 seconds.
    func isTrafficDue(now: UInt64) -> Bool {
        state.locked { state in
            guard now >= state.trafficAt + Self.trafficMilliseconds else { return false }
            state.trafficAt = now
            return true
        }
    }

    /// The controller gave this node's place to a new member: the data is set aside and the node starts again as that
    /// member.
    func beginAnew(because reason: String) { state.locked { $0.successionReason = reason } }
}

/// `Node.run` throws this when the controller made the node a new member while it holds data: the caller sets the
/// folder aside (`DataFolder.setAside`) and starts the node again. The node has stopped cleanly and released the
/// folder.
public struct NodeSucceeded: Error, Hashable, Sendable, CustomStringConvertible {
    /// Why the controller made the node a new member.
    public var reason: String

    public var description: String { "the node is rejoining with an empty data directory: \(reason)" }
}
