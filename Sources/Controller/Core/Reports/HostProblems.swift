import KVDocuments
import KVProtocols
import Logging

/// Problems of the controller's own host, as reported by the process that runs the controller.
struct HostProblems {
    private var diskProblem: String?
    private var tokenProblem: String?
    private var portProblem: HealthFinding?
    /// The health notes about a separate controller's machine. An embedded controller's notes are in its node's
    /// `Heartbeat.notes`.
    var notes: [String] = []

    var reasons: [HealthFinding] {
        let disk = diskProblem.map { HealthFinding(.controllerDiskFull, $0) }
        let tokens = tokenProblem.map { HealthFinding(.controllerTokensStale, $0) }
        return [disk, tokens, portProblem].compactMap { $0 }
    }

    /// Records whether the node that runs the controller is reachable on its control port.
    /// - Parameter peers: the nodes that cannot reach the control port; empty while it is reachable.
    mutating func record(controlPortOf node: NodeInfo, unreachableFrom peers: [String], events: EventRecorder) {
        guard !peers.isEmpty else { return portProblem = nil }
        let problem =
            "Heartbeats from \(peers.joined(separator: ", ")) do not reach the control port of \(node.name) at "
            + "\(node.controlAddress ?? "an unknown address"), although the peer links work. Allow traffic to "
            + "that address, or correct control_advertise"
        if portProblem == nil { events.logger.warning("control port unreachable", metadata: ["reason": "\(problem)"]) }
        portProblem = HealthFinding(.linkDown, problem + ". Re-replication is paused")
    }

    mutating func record(tokenError error: String?) {
        tokenProblem = error.map { "The controller cannot reload its tokens, so revoked tokens stay valid: \($0)" }
    }

    mutating func record(diskIsFull isFull: Bool, events: EventRecorder) {
        guard isFull != (diskProblem != nil) else { return }
        if isFull {
            let problem =
                "The controller's disk is full. It is using reserved space to save its state. Free some disk "
                + "space"
            diskProblem = problem
            events.raise(HealthFinding(.controllerDiskFull, problem))
        } else {
            diskProblem = nil
            events.log(.alarmCleared, .info, "The controller's disk has free space again", code: .controllerDiskFull)
        }
    }
}
