import KVPlacement
import KVProtocols

/// The controller of one partition, built from the real failure detector and planner. Its published state is on its
/// disk, and its view of the nodes is lost when it crashes. Times are in milliseconds.
struct SimulatedController {
    /// A node's report in a heartbeat.
    struct Report: Hashable {
        var membership: Membership
        /// The ballot under which it leads.
        var ballot: Ballot?
        var isSynced: Bool
        var lagging: [NodeID] = []
        /// Whether the node can make writes durable.
        var isHealthy: Bool
        var isQuarantined = false
    }

    /// The last membership that it published, according to its disk, which may have been rolled back.
    var map: Membership
    var isUp = true
    /// Whether nodes have a newer map, which means that its disk was rolled back. It then makes no decisions.
    private(set) var isRolledBack = false
    let policy: ReplicationPolicy
    private(set) var known: [NodeID] = []
    var draining: [NodeID] = []
    private var detector = FailureDetector()
    private var planner = MovePlanner()
    private var reports: [NodeID: Report] = [:]

    init(map: Membership, policy: ReplicationPolicy) {
        self.map = map
        self.policy = policy
    }

    /// Restarts with the state on its disk: the map and the draining nodes.
    mutating func restart(map: Membership, nodes: [NodeID], now: UInt64) {
        self.map = map
        isUp = true
        isRolledBack = false
        detector = FailureDetector()
        planner = MovePlanner()
        reports = [:]
        known = nodes
        for node in nodes { detector.watch(node, now: Int(now / 1_000)) }
    }

    mutating func watch(_ node: NodeID, now: UInt64) {
        if !known.contains(node) { known.append(node) }
        detector.watch(node, now: Int(now / 1_000))
    }

    mutating func forget(_ node: NodeID) {
        known.removeAll { $0 == node }
        draining.removeAll { $0 == node }
        reports[node] = nil
        detector.forget(node)
    }

    /// A node got a new ID, and its old identity is lost.
    mutating func replace(_ old: NodeID, by new: NodeID, now: UInt64) {
        let drains = draining.contains(old)
        forget(old)
        watch(new, now: now)
        if drains { draining.append(new) }
    }

    mutating func heard(from node: NodeID, _ report: Report, now: UInt64) {
        if report.membership.epoch > map.epoch { isRolledBack = true }
        guard !isRolledBack, known.contains(node) else { return }
        reports[node] = report
        _ = detector.recordHeartbeat(node, healthy: report.isHealthy, now: Int(now / 1_000))
    }

    /// The membership that it would publish next.
    mutating func plan(now: UInt64) -> Membership? {
        let time = Int(now / 1_000)
        _ = detector.step(now: time)
        guard !isRolledBack else { return nil }
        let nodes = known.map { node in
            MovePlanner.Node(
                id: node, condition: detector.status(of: node)?.condition ?? .down,
                isStable: detector.isStable(node, now: time), isDraining: draining.contains(node))
        }
        var leader: (ballot: Ballot, report: Report)?
        for node in known.sorted() where detector.isLive(node) && map.contains(node) {
            guard let report = reports[node], let ballot = report.ballot else { continue }
            if leader.map({ $0.ballot < ballot }) ?? true { leader = (ballot, report) }
        }
        var input = MovePlanner.Input(
            partitions: [map], nodes: nodes, policy: policy,
            leaders: [
                leader.map {
                    .init(
                        epoch: $0.report.membership.epoch, isSynced: $0.report.isSynced, node: $0.ballot.node,
                        lagging: $0.report.lagging)
                }
            ])
        input.quarantinedNodes[0] = Set(reports.filter(\.value.isQuarantined).keys)
        return planner.plan(input).first?.membership
    }
}
