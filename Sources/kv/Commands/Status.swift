import ArgumentParser
import KVClient
import KVController
import KVDocuments
import KVEssentials
import KVProtocols
import KVServer

/// `kv status`
struct Status: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Show cluster health, problems first.",
        discussion: """
            By default, exits with status 0 even if the cluster is unhealthy. With --wait, exits with 0 only when \
            the health status is ok, all nodes are up, and all partitions and the controller's state are fully \
            replicated. It is then safe to stop the next node. Use --wait 0 to check once.

            --probe needs no other traffic. It writes and reads a small and a large value through every node's \
            advertised address, and exits with status 1 if any of that fails. Listings, watches and backups do not \
            show its keys. With security, it needs a write token without a prefix.
            """)

    @OptionGroup var target: TargetOptions
    @OptionGroup var output: OutputOptions

    @Option(help: .duration("Wait this long for the cluster to be healthy, and exit with status 1 if it is not."))
    var wait: DurationArgument<Seconds>?

    @Flag(help: "Also write and read through every node, and show the time or the failure of each request.")
    var probe: Bool = false

    func validate() throws {
        if let wait, wait.seconds > 86_400 { throw ValidationError("--wait must be between 0 and 24h") }
    }

    func run() async throws {
        let client = try target.controllerClient()
        guard let wait else { return try await show(fetchHealth(client), client) }
        let response = try await Retry(for: .milliseconds(wait.milliseconds)).run(
            timeoutMessage: { "\($0) (waited \(wait))" },
            {
                let response = try await client.request(.get, "/health")
                let health = try client.decode(HealthDocument.self, from: response)
                if let reasonToWait = health.shortfall ?? health.stopObstacle {
                    if health.reasonCodes.contains(.noController) { client.reselect() }
                    throw CommandFailure(.error, reasonToWait, isTransient: true)
                }
                return response
            })
        try await show(response, client)
    }

    private func fetchHealth(_ client: StoreClient) async throws(CommandFailure) -> ServerResponse {
        do { return try await client.request(.get, "/health") } catch {
            guard error.isTransient else { throw error }
            var lines: [String] = [error.message] + (await NodeSelfReports.lines(for: target))
            // Add advice only for explicit URLs. The error for the default address already explains how to start
            // `kv up`.
            if target.urls != nil {
                lines += ["what to do:"] + Advice.stepsWhenNothingResponds.flatMap { $0.lines(for: target) }
            }
            var failure: CommandFailure = error
            failure.message = lines.joined(separator: "\n")
            throw failure
        }
    }

    private func show(_ response: ServerResponse, _ client: StoreClient) async throws {
        if output.output == .json, !probe { return response.printJSON() }
        let health = try client.decode(HealthDocument.self, from: response)
        let nodes: NodesDocument
        do { nodes = try await client.fetchDocument("/nodes", as: NodesDocument.self) } catch {
            // A metrics token may read only the health.
            guard error.problemCode == "forbidden", !probe else { throw error }
            return print(health, nil)
        }
        if output.output != .json { print(health, nodes) }
        guard probe else { return }
        let report: ProbeReport = try await runProbe(client)
        if output.output == .json {
            Terminal.write(Output.json(try report.insertProbes(into: response.body)))
        } else {
            report.print()
        }
        guard report.failedNodes.isEmpty else {
            throw CommandFailure(.error, "the probe failed through \(report.failedNodes.joined(separator: ", "))")
        }
    }

    private func runProbe(_ client: StoreClient) async throws -> ProbeReport {
        let map: MapDocument = try await client.fetchDocument("/map", as: MapDocument.self)
        return try await ClusterProbe(map: map, target: target, server: try await client.currentEndpoint()).run()
    }

    private func print(_ health: HealthDocument, _ nodes: NodesDocument?) {
        Output.line("cluster \(Terminal.printable(health.cluster)): \(health.verdict), map \(health.mapEpoch)")
        for line in health.reasons + health.notes { Output.line("  \(Terminal.printable(line))") }
        let partitions = health.partitions
        let counts: String =
            "ok \(partitions.ok), moving \(partitions.moving), under-replicated "
            + "\(partitions.underReplicated), leaderless \(partitions.leaderless)"
        let hasPartialView: Bool = health.reasonCodes.contains(.partialView)
        Output.line("partitions: \(partitions.total), \(hasPartialView ? "state unknown" : counts)")
        health.policyLines.forEach(Output.line)
        if let replicas = health.controllerNodes {
            let line =
                "controller: \(health.active ?? (hasPartialView ? "unknown" : "none")), replicated on \(replicas.joined(separator: ", "))"
            Output.line(Terminal.printable(line) + (health.controllerMoving == true ? " (moving)" : ""))
        }
        nodes?.table.print()
        guard let advice = health.advice else { return }
        (["what to do:"] + advice.flatMap { $0.lines(for: target) }).forEach(Output.line)
    }
}

/// `kv nodes`
struct Nodes: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "List the nodes, problems first.",
        discussion: """
            KEYS and SIZE describe the node's backend. They lag by a few seconds, and include recently deleted keys. \
            RESERVED is the further disk space of the journal and of the reserves for a full disk, and FREE what is \
            left on that disk. REPLICAS counts the partitions that the node holds, and LEADING those of which it is \
            the leader.
            """,
        aliases: ["members"])

    @OptionGroup var target: TargetOptions
    @OptionGroup var output: OutputOptions

    func run() async throws {
        let client = try target.controllerClient()
        let response = try await client.request(.get, "/nodes")
        if output.output == .json { return response.printJSON() }
        try client.decode(NodesDocument.self, from: response).table.print()
    }
}

extension HealthDocument {
    /// What the cluster lacks to be fully healthy and at rest; `nil` if nothing.
    fileprivate var shortfall: String? {
        if verdict != "ok" { return "the cluster is \(verdict): \(Output.joinSentences(reasons))" }
        if nodes.down > 0 { return "\(nodes.down) of \(nodes.total) nodes are not up" }
        if partitions.ok < partitions.total {
            return
                "\(partitions.total - partitions.ok) of \(partitions.total) partitions are moving or under-replicated"
        }
        return controllerMoving == true ? "the controller's state is moving to other nodes" : nil
    }
}

extension NodeDocument {
    /// The backend's name for display. A plugin chooses its own name, so the backend type is added in parentheses to
    /// distinguish the plugin from a built-in backend of that name.
    fileprivate var backendText: String {
        guard let backendName, backendName != backend else { return backend }
        return "\(backendName) (\(backend))"
    }

    /// Whether the node's key count and sizes are current enough to show. They are hidden for a node that is down,
    /// because they would suggest that the cluster can still use that data. They are also hidden before the node's
    /// first heartbeat to a controller that has just started: the node is then considered up, and its zeros would look
    /// like lost data.
    fileprivate var hasCurrentMetrics: Bool { state != .down && (state != .up || lastHeartbeatMsAgo != nil) }

    fileprivate func text(ofSize bytes: UInt64?) -> String {
        guard let bytes, hasCurrentMetrics else { return "-" }
        return Wording.bytes(bytes)
    }
}

extension NodesDocument {
    var table: Table {
        var table = Table(
            "node", "state", "address", "backend", "keys", "size", "reserved", "free", "replicas", "leading",
            "last seen",
            "reason")
        for node in nodes {
            let isDrained = node.state == .draining && node.replicas == 0
            table.add(
                node.name, isDrained ? "drained" : node.state.rawValue, node.address, node.backendText,
                node.hasCurrentMetrics ? Wording.groupedDigits(node.keys) : "-",
                node.text(ofSize: node.bytesOnDisk), node.text(ofSize: node.bytesReserved),
                node.text(ofSize: node.bytesFree),
                String(node.replicas), String(node.leading),
                node.lastHeartbeatMsAgo.map { "\(Wording.duration($0)) ago" } ?? "-",
                node.reasons.joined(separator: "; "))
        }
        return table
    }
}
