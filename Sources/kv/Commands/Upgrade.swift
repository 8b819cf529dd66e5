import ArgumentParser
import KVClient
import KVDocuments
import KVProtocols
import KVServer

/// `kv upgrade`
struct Upgrade: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Show and perform the steps of a rolling upgrade.",
        discussion: """
            Upgrade a separate controller first, then one node at a time: run `kv upgrade next NODE`, stop the node and \
            start the new binary. You can roll back until you run `kv upgrade finish`. After that, the cluster \
            rejects the old release.
            """,
        subcommands: [Show.self, Next.self, Finish.self], defaultSubcommand: Show.self)

    /// `kv upgrade show`
    struct Show: AsyncParsableCommand {
        static let configuration = CommandConfiguration(abstract: "Show the upgrade status and the next step.")

        @OptionGroup var target: TargetOptions
        @OptionGroup var output: OutputOptions

        func run() async throws {
            let client = try target.controllerClient()
            let response = try await client.request(.get, "/upgrade")
            if output.output == .json { return response.printJSON() }
            let upgrade = try client.decode(UpgradeDocument.self, from: response)
            Output.line("the cluster level is \(upgrade.level); this release supports level \(upgrade.newest)")
            // Two releases can have the same level, and then only their versions differ.
            let nodes: [NodeDocument] = try await client.fetchDocument("/nodes", as: NodesDocument.self).nodes
            let releases: [String: [NodeDocument]] = Dictionary(grouping: nodes, by: \.version)
            for (version, nodes) in releases.sorted(by: { $0.key < $1.key }) {
                let release: String = version.isEmpty ? "no heartbeat yet" : "release \(version)"
                Output.line(Terminal.printable("\(release): \(nodes.map(\.name).sorted().joined(separator: ", "))"))
            }
            if upgrade.finished {
                Output.line(
                    releases.keys.count { !$0.isEmpty } > 1
                        ? "next: kv upgrade next NODE for a node on the old release, then restart it with the new binary"
                        : "no upgrade is in progress")
            } else if let next = upgrade.waitingFor.first {
                let names = upgrade.waitingFor.map { Terminal.printable($0) }.joined(separator: ", ")
                Output.line("still on the old release, or not sending heartbeats: \(names)")
                Output.line(
                    "next: kv upgrade next \(next), then restart the node with the new binary")
            } else {
                Output.line(
                    "all nodes support level \(upgrade.newest); next: kv upgrade finish (you cannot roll back afterwards)"
                )
            }
        }
    }

    /// `kv upgrade next`
    struct Next: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Transfer leadership away from a node so that it can be stopped without failing requests.",
            discussion: """
                Returns when the node is no longer the leader of any partition. It does not become a leader again \
                until it restarts or 10 minutes pass.
                """
        )

        @OptionGroup var target: TargetOptions
        @Argument(help: "The node's name.") var name: String

        /// How long to wait, in seconds. A leadership transfer takes only a few seconds unless something
        /// blocks it.
        private static let timeoutSeconds = 60

        func run() async throws {
            let client = try target.controllerClient()
            let nodePath = "/nodes/\(name.percentEncoded)"
            _ = try await client.request(.post, nodePath + "/hand-over")
            try await waitUntilNotLeading(nodePath, client)
            try await refreshLeaderHints(client)
            Output.note("\(name) is no longer a leader; restart it with the new binary")
        }

        private func waitUntilNotLeading(_ nodePath: String, _ client: StoreClient) async throws {
            for _ in 0..<Self.timeoutSeconds * 4 {
                if try await client.fetchDocument(nodePath, as: NodeDocument.self).leading == 0 { return }
                try await Task.sleep(for: .milliseconds(250))
            }
            throw CommandFailure(
                .error, "\(name) is still a leader after \(Self.timeoutSeconds) s; run `kv status` for details")
        }

        /// Makes every other node discover the new leaders, by listing keys through it. A node without a replica of a
        /// partition caches the partition's last leader. If that leader is shutting down, requests forwarded to it get
        /// no response.
        private func refreshLeaderHints(_ client: StoreClient) async throws {
            let nodes = try await client.fetchDocument("/nodes", as: NodesDocument.self).nodes
            for other in nodes where other.name != name && other.state == "up" {
                do throws(CommandFailure) {
                    _ = try await client.request(.get, "/keys?limit=1&values=false&node=\(other.name.percentEncoded)")
                } catch {
                    Output.note("\(other.name) may still forward requests to \(name): \(error.message)")
                }
            }
        }
    }

    /// `kv upgrade finish`
    struct Finish: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Finalize the upgrade by raising the cluster level. This prevents rollback.")

        @OptionGroup var target: TargetOptions

        func run() async throws {
            let client = try target.controllerClient()
            let response = try await client.request(.post, "/upgrade/finish")
            let level = try client.decode(UpgradeDocument.self, from: response).level
            Output.note("the upgrade is finished: the cluster level is \(level)")
        }
    }
}
