import KVProtocols
import KVStorage
import KVSystem
import Synchronization

/// The state of a node's relationship with its controller: whether the node trusts the controller, and which occasional
/// reports the next heartbeat must carry. Heartbeats update this state, and the node's status reads it.
final class ControllerSession: Sendable {
    private struct State {
        var trust = ControllerTrust()
        var startPosition: StartPosition
        var distrustCause: ControllerTrust.DistrustReason?
        var distrustMessage: String?
        var rejoinReason: String?
        /// The ID of the controller that must be sent this node's `Holdings`; 0 means the next controller that
        /// responds.
        var holdingsRecipient: UInt64?
        /// The ID of the last controller that was sent the holdings although it had not requested them.
        var lastHoldingsRecipient: UInt64?
        var cachedChecksum: (cluster: UInt64, epoch: UInt64, value: UInt32)?
        var oldDataPaths: [String]?
        var oldDataCheckedAt: UInt64 = 0
        var trafficReportedAt: UInt64 = 0
    }

    /// The interval between checks for whether an operator has removed the directories that were moved aside.
    private static let oldDataCheckIntervalMilliseconds: UInt64 = 10_000
    private static let trafficReportIntervalMilliseconds: UInt64 = 4_900

    private let directory: DataDirectory
    private let state: Mutex<State>

    /// - Parameter positionAtStart: the journal's position before this process wrote anything.
    init(directory: DataDirectory, positionAtStart: UInt64) {
        self.directory = directory
        state = Mutex(State(startPosition: StartPosition(positionAtStart: positionAtStart)))
    }

    /// Why the controller's last reply was ignored, as a human-readable sentence.
    var distrustMessage: String? { state.locked { $0.distrustMessage } }

    /// Why this node must restart with an empty data directory; `nil` if it need not.
    var rejoinReason: String? { state.locked { $0.rejoinReason } }

    /// Decides whether to trust a reply.
    /// - Parameters:
    ///   - cluster: the ID of the node's cluster; 0 if the node accepts any cluster.
    ///   - minimumEpoch: the lowest map epoch that the node accepts.
    /// - Returns: whether the reply is trusted and, if the reason for distrusting the controller has changed, the new
    ///   reason.
    func evaluate(
        _ reply: HeartbeatReply, cluster: UInt64, minimumEpoch: UInt64, now: UInt64
    ) -> (isTrusted: Bool, changedReason: String?) {
        state.locked { state in
            if let ballot = reply.ballot, ballot != .zero {
                let isForeign = reply.cluster != cluster
                guard isForeign || state.trust.acceptBallot(ballot, now: now) else { return (false, nil) }
            } else if let controllerID = reply.controller {
                state.trust.recordResponse(controllerID, now: now)
            }
            let distrustCause = state.trust.distrustReason(for: reply, cluster: cluster, minimumEpoch: minimumEpoch)
            let hasCauseChanged = distrustCause != state.distrustCause
            state.distrustCause = distrustCause
            state.distrustMessage = distrustCause?.explanation(cluster: cluster, minimumEpoch: minimumEpoch)
            return (distrustCause == nil, hasCauseChanged ? state.distrustMessage : nil)
        }
    }

    /// Returns the journal position to report to the controller: see `StartPosition`.
    func reportedPosition(_ durable: UInt64) -> UInt64 { state.locked { $0.startPosition.positionToReport(durable) } }
    func recordControllerConfirmation() { state.locked { $0.startPosition.recordControllerConfirmation() } }

    /// The ID of the controller that must be sent this node's `Holdings`, the map and replicas that a recovery needs.
    /// When this is not `nil`, the next heartbeat carries them.
    var holdingsRecipient: UInt64? { state.locked { $0.holdingsRecipient } }

    /// Makes the next heartbeat carry this node's `Holdings`.
    /// - Parameter controller: 0 if the controller requested the holdings. To send them unrequested, pass the
    ///   controller's ID; the call then does nothing if they were already delivered to that controller.
    func scheduleHoldings(to controller: UInt64 = 0) {
        state.locked { state in
            guard controller == 0 || state.lastHoldingsRecipient != controller else { return }
            state.holdingsRecipient = controller
        }
    }

    func markHoldingsDelivered(_ holdingsRecipient: UInt64?) {
        state.locked { state in
            guard let holdingsRecipient else { return }
            state.holdingsRecipient = nil
            if holdingsRecipient != 0 { state.lastHoldingsRecipient = holdingsRecipient }
        }
    }

    /// Returns the checksum of the node's map. O(partitions) for a new map, O(1) after that.
    func checksum(of map: ClusterMap) -> UInt32 {
        state.locked { state in
            if let cached = state.cachedChecksum, cached.cluster == map.cluster, cached.epoch == map.epoch {
                return cached.value
            }
            let value = map.checksum
            state.cachedChecksum = (map.cluster, map.epoch, value)
            return value
        }
    }

    /// Returns the directories with this node's earlier data, which were moved aside when the node rejoined the cluster
    /// under a new ID; `nil` if there are none. Reads the disk at most every 10 seconds.
    func oldDataDirectories(now: UInt64) -> [String]? {
        let cached = state.locked { state -> [String]? in
            if state.oldDataPaths != nil, now < state.oldDataCheckedAt + Self.oldDataCheckIntervalMilliseconds {
                return state.oldDataPaths
            }
            state.oldDataCheckedAt = now
            return nil
        }
        if let cached { return cached.isEmpty ? nil : cached }
        // Only startup adds such directories, so the data directory, which may have many entries, is listed only once.
        let found = directory.setAsideDirectories(among: state.locked { $0.oldDataPaths })
        state.locked { $0.oldDataPaths = found }
        return found.isEmpty ? nil : found
    }

    /// Returns whether the next report of client traffic to the controller is due, and if so restarts the 5-second
    /// interval.
    func beginTrafficReportIfDue(now: UInt64) -> Bool {
        state.locked { state in
            guard now >= state.trafficReportedAt + Self.trafficReportIntervalMilliseconds else { return false }
            state.trafficReportedAt = now
            return true
        }
    }

    /// Records that the controller has assigned this node a new ID. The node then moves its data aside and restarts
    /// with an empty data directory.
    func requireRejoin(because reason: String) { state.locked { $0.rejoinReason = reason } }
}

/// Thrown by `Node.run` if the controller has assigned the node a new ID while the node holds data. The caller moves
/// the data aside (`DataDirectory.setAside`) and restarts the node. The node has stopped cleanly and released its data
/// directory.
public struct NodeReplaced: Error, Hashable, Sendable, CustomStringConvertible {
    /// Why the controller assigned the node a new ID.
    public var reason: String

    public var description: String { "the node is rejoining with an empty data directory: \(reason)" }
}
