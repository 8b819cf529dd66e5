import KVConfiguration
import KVDocuments
import KVHTTP
import KVServer
import Synchronization

/// Reports the cluster's state on the terminal: a summary when the cluster first becomes healthy, and every event after
/// that.
final class ClusterWatcher: Sendable {
    private static let pollInterval = Duration.seconds(1)
    private static let startupPollInterval = Duration.milliseconds(100)
    /// The time after startup during which an unhealthy status is not reported, because the nodes need time to
    /// register.
    private static let startupGracePeriod = Duration.seconds(5)

    private let cluster: ClusterConfiguration
    private let processes: ProcessTable
    private let controlEndpoints: [Endpoint]
    private let hasBeenHealthy = Atomic<Bool>(false)

    /// - Throws: `SecurityError` if the cluster's certificates cannot be used.
    init(cluster: ClusterConfiguration, processes: ProcessTable) throws {
        self.cluster = cluster
        self.processes = processes
        let name = cluster.controller == nil ? cluster.nodes[0].name : "controller"
        let security = try ServerSecurity(directory: cluster.securityDirectory, name: name)
        let transport = ClientSecurity.transport(forProcessIn: security)
        controlEndpoints = cluster.controlAddresses.map {
            Endpoint(url: "\(security.scheme)://\($0)", timeout: .seconds(2), transport: .success(transport))
        }
    }

    /// Whether the cluster has ever been healthy.
    var wasEverHealthy: Bool { hasBeenHealthy.load(ordering: .relaxed) }

    /// Waits until the controller responds. Returns `false` if the task is cancelled first.
    func waitForController() async -> Bool {
        while !Task.isCancelled {
            if await fetch("/livez", as: Empty.self) != nil { return true }
            do { try await Task.sleep(for: ClusterWatcher.startupPollInterval) } catch { return false }
        }
        return false
    }

    /// Polls the cluster and prints its events and health changes until cancelled.
    func watch() async {
        var lastEventID: UInt64?
        var reportedVerdict: HealthDocument.Verdict?
        let gracePeriodEndsAt = ContinuousClock.now + ClusterWatcher.startupGracePeriod
        Output.note("waiting for the nodes to start")
        while !Task.isCancelled {
            if let events = await fetch(eventsPath(after: lastEventID), as: EventsDocument.self)?.events {
                for event in events { printEvent(event) }
                lastEventID = events.last?.id ?? lastEventID ?? 0
            }
            if let health = await fetch("/health", as: HealthDocument.self), health.verdict != reportedVerdict,
                wasEverHealthy || health.verdict == .ok || ContinuousClock.now >= gracePeriodEndsAt
            {
                reportedVerdict = health.verdict
                report(health)
            }
            let pollInterval = wasEverHealthy ? ClusterWatcher.pollInterval : ClusterWatcher.startupPollInterval
            do { try await Task.sleep(for: pollInterval) } catch { return }
        }
    }

    private func eventsPath(after event: UInt64?) -> String {
        event.map { "/events?after=\($0)" } ?? "/events?limit=1"
    }

    private func report(_ health: HealthDocument) {
        guard health.verdict == "ok" else {
            let reasonsToPrint: [String] = health.reasons.indices.filter {
                !hasExited(health.reasonNodes?.dropFirst($0).first ?? nil)
            }
            .map { health.reasons[$0] }
            let reasons = reasonsToPrint.isEmpty ? "" : ": " + Output.joinSentences(reasonsToPrint)
            return Output.note("cluster is \(health.verdict)\(Terminal.printable(reasons))")
        }
        Output.note("cluster is healthy: \(health.nodes.up) of \(health.nodes.total) nodes are up")
        guard !hasBeenHealthy.exchange(true, ordering: .relaxed) else { return }
        health.policyLines.forEach(Output.note)
        Output.note("open \(cluster.consoleURLs[0]) in a browser; Ctrl-C stops the cluster")
        let controllerEntries: [(String, String)] =
            cluster.controller == nil ? [] : [("controller", cluster.consoleURLs[0])]
        for (name, url) in controllerEntries + cluster.nodes.map({ ($0.name, $0.publicURL) }) {
            Output.note("  \(name): \(url)" + (processes[name].map { ", process \($0)" } ?? ""))
        }
        if cluster.consoleURLs.count > 1 {
            Output.note("for the CLI to fail over between the nodes, run:")
            Output.note("  export KV_URL=\(cluster.consoleURLs.joined(separator: ","))")
        }
        for line in RedisHints.lines(of: cluster) { Output.note(line) }
    }

    /// Whether `node` is one of the supervised nodes and has no running process. The supervisor prints each exit
    /// itself, so the controller's reports about such a node are not printed.
    private func hasExited(_ node: String?) -> Bool {
        node.map { name in processes[name] == nil && cluster.nodes.contains { $0.name == name } } ?? false
    }

    private func printEvent(_ event: ClusterEvent) {
        if event.kind == .failureDetected, hasExited(event.node) { return }
        let severityPrefix = event.severity == "info" ? "" : "\(event.severity): "
        Output.note("cluster: \(severityPrefix)\(Terminal.printable(event.message))")
    }

    /// Fetches the document at `path`; `nil` if the controller cannot provide it right now.
    private func fetch<Document: Decodable>(_ path: String, as type: Document.Type) async -> Document? {
        for server in controlEndpoints {
            do { return try await server.fetchDocument(path, as: type) } catch { continue }
        }
        return nil
    }

    private struct Empty: Decodable {}
}
