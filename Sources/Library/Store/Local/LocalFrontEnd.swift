import KVClient
import KVHTTP
import KVNode
import KVProtocols
import KVServer
import KVService
import KVSystem
import ServiceLifecycle
import Synchronization

/// The interface between an embedded node and the application that hosts it. The front end outlives the node's
/// restarts, whereas each run of the node has a new `LocalListener`.
final class LocalFrontEnd: NodeHost {
    private struct State {
        var listener: LocalListener?
        var startupObstacle: HealthFinding?
    }

    /// A hint that is appended to the node's `no_map` reason, which reports that the node has no cluster map. That
    /// reason alone does not help an application developer, who does not run a controller.
    private static let bootstrapHint =
        "a new cluster needs all its nodes running, with the same members in the same order, and a call of "
        + "bootstrap() on the first unless cluster.allow_bootstrap is true"

    /// Whether it is certain that the nodes never belonged to an earlier cluster, so that creating the cluster need not
    /// wait for heartbeats from one.
    let hasNoEarlierCluster: Bool
    let opensPorts: Bool
    /// The node's request to leave its cluster.
    let departure = DepartureRequest()
    /// Counts the running calls of `withLock` and `withSession`, for which a stopping node waits.
    let lockAndSessionCounter = LockAndSessionCounter()
    private let nodeName: String
    private let state = Mutex(State())
    private let isStopping = Atomic(false)
    private let isBootstrapRequested = Atomic(false)

    init(nodeName: String, hasNoEarlierCluster: Bool, opensPorts: Bool) {
        self.nodeName = nodeName
        self.hasNoEarlierCluster = hasNoEarlierCluster
        self.opensPorts = opensPorts
    }

    /// The listener of the node's current run; `nil` unless the node is serving.
    var listener: LocalListener? { state.locked { $0.listener } }

    func makeListener(for service: KeyService, checks: HostChecks, httpAPI: InProcessServer) -> any Service {
        LocalListener(service, checks: checks, httpAPI: httpAPI) { listener in
            self.state.locked { $0 = State(listener: listener) }
        }
    }

    func reportStartDelayed(by condition: HealthFinding) { state.locked { $0.startupObstacle = condition } }

    func requestBootstrap() { isBootstrapRequested.store(true, ordering: .relaxed) }

    func takeBootstrapRequest() -> Bool { isBootstrapRequested.exchange(false, ordering: .relaxed) }

    /// Clears the state of the last run.
    func reset() {
        state.locked { $0 = State() }
        isStopping.store(false, ordering: .relaxed)
    }

    /// Makes the readiness check for rollouts fail, which takes this application instance out of service. The node
    /// still serves the application's calls.
    func beginStop() { isStopping.store(true, ordering: .relaxed) }

    /// Returns the listener of the node's current run.
    /// - Throws: a retryable error, unless the node is serving.
    func requireListener(isWrite: Bool) throws(StoreError) -> LocalListener {
        if let listener { return listener }
        let cause = state.locked { $0.startupObstacle }.map { ": \($0.message)" }
        throw .notRunning(nodeName, cause ?? "; call its run(), or add it to a ServiceGroup", isWrite: isWrite)
    }

    func health() async -> StoreNode.Health {
        typealias Problem = StoreNode.Health.Problem
        let (listener, startupObstacle) = state.locked { ($0.listener, $0.startupObstacle) }
        let stopped = Problem(code: "not_running", description: "the node is starting, or has stopped")
        guard let listener else {
            let cause = startupObstacle.map { [Problem(code: $0.code.rawValue, description: $0.message)] } ?? []
            return StoreNode.Health(isReady: false, problems: cause + [stopped])
        }
        let status: NodeStatus
        do {
            // Use a separate task, so that the caller's cancellation is not mistaken for a blocked node.
            status = try await Task {
                try await listener.perform(isWrite: false, within: .milliseconds(1_800)) { await $0.status() }
            }.value
        } catch {
            let blocked = Problem(code: ReasonCode.eventLoopBlocked.rawValue, description: "\(error)")
            return StoreNode.Health(isReady: false, problems: [self.listener === listener ? blocked : stopped])
        }
        let mayBeNewCluster: Bool = !status.reasonCodes.contains("node_rejected")
        var problems = zip(status.reasonCodes, status.reasons).map { code, reason in
            Problem(
                code: code,
                description: code == "no_map" && mayBeNewCluster ? "\(reason); \(Self.bootstrapHint)" : reason)
        }
        if let corruptionReason = listener.checks.corruptionReason() {
            let code = ReasonCode.backendCorrupt.rawValue
            problems.insert(Problem(code: code, description: "the backend is corrupt: \(corruptionReason)"), at: 0)
        }
        let obstacle = isStopping.load(ordering: .relaxed) ? "the node is stopping" : listener.checks.rolloutObstacle()
        return StoreNode.Health(
            isReady: status.isReady, problems: problems, obstacle: obstacle, hasJoined: status.mapEpoch > 0)
    }
}

extension StoreError {
    static func notRunning(_ node: String, _ detail: String = "", isWrite: Bool) -> StoreError {
        StoreError(isWrite ? .notApplied : .unavailable, "the node \(node) is not running\(detail)", code: "not_ready")
    }
}
