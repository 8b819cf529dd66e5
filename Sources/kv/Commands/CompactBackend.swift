import ArgumentParser
import KVClient
import KVDocuments
import KVEssentials
import KVProtocols
import KVServer

/// `kv backend compact`
struct CompactBackend: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "compact", abstract: "Return a running node's unused disk space.",
        discussion: """
            The node rewrites its data in the background and keeps serving. It needs free disk space for one copy \
            of its live data, and checks that first. The rewrite also migrates the data to the newest format that \
            the cluster level permits.

            The command waits for the result. Interrupting it does not stop the node's compaction.
            """)

    /// How long a node may take to begin compacting, and how long the controller may be unreachable.
    private static let retryTimeout = Duration.seconds(40)

    @OptionGroup var target: TargetOptions
    @Argument(help: "The node's name.") var name: String?
    @Flag(help: "Compact every node, one at a time. Exits with status 1 if any of them fails.") var all = false

    func validate() throws {
        guard all != (name != nil) else { throw ValidationError("specify either a node's name or --all") }
    }

    func run() async throws {
        let client = try target.controllerClient()
        if let name { return try await compact(name, client) }
        var failed: [String] = []
        for name in try await client.fetchDocument("/nodes", as: NodesDocument.self).nodes.map(\.name).sorted() {
            do {
                try await compact(name, client)
            } catch let failure as CommandFailure {
                Output.note(failure.message)
                failed.append(name)
            }
        }
        guard failed.isEmpty else { throw CommandFailure(.error, "not compacted: \(failed.joined(separator: ", "))") }
    }

    private func compact(_ name: String, _ client: StoreClient) async throws {
        let path = "/nodes/\(name.percentEncoded)"
        let before = try await client.fetchDocument(path, as: NodeDocument.self)
        // Until the node has sent a heartbeat, the controller does not know the node's last backend change (a
        // compaction or conversion). That earlier change could then be mistaken for this compaction.
        guard before.lastHeartbeatMsAgo != nil else {
            throw CommandFailure(.error, "\(name) is not up; `kv status` shows how to bring it back")
        }
        _ = try await client.request(.post, path + "/compact")
        Output.note("compacting \(name)")
        let bar = ProgressBar()
        defer { bar.erase() }
        while true {
            let change = try await Retry(for: Self.retryTimeout).run(
                timeoutMessage: { "the result of compacting \(name) is unknown: \($0); see `kv status`" },
                { try await Self.fetchNewBackendChange(after: before, at: path, client) })
            if change.state == .running {
                bar.show(Terminal.printable(name), fraction: Double(min(max(change.percent, 0), 100)) / 100)
                try await Task.sleep(for: .milliseconds(250))
                continue
            }
            bar.erase()
            guard change.state == .finished else {
                throw CommandFailure(.error, "\(name) was not compacted: \(change.error ?? change.state.rawValue)")
            }
            let sizes = [change.bytesBefore, change.bytesAfter ?? 0].map { Wording.bytes($0) }
            let conversion = change.from == change.to ? "" : ", and converted it from \(change.from) to \(change.to)"
            return Output.line(Terminal.printable("compacted \(name) from \(sizes[0]) to \(sizes[1])\(conversion)"))
        }
    }

    /// Returns the backend change (a compaction or conversion) that began after `before` was read. Throws a transient
    /// failure until such a change has begun.
    private static func fetchNewBackendChange(
        after before: NodeDocument, at path: String, _ client: StoreClient
    ) async throws -> BackendChangeDocument {
        let node = try await client.fetchDocument(path, as: NodeDocument.self)
        guard (node.id, node.boot) == (before.id, before.boot) else {
            throw CommandFailure(.error, "\(node.name) restarted during its compaction; no data was lost, so repeat it")
        }
        guard node.state != .down, node.state != .failed else {
            throw CommandFailure(.error, "\(node.name) went down; no data was lost, so start it and repeat the command")
        }
        if let change = node.backendChange, change.id != before.backendChange?.id { return change }
        // Repeat the request, because it is lost if the controller fails over before delivering it. The controller
        // merges duplicate requests; at worst the node compacts twice.
        do throws(CommandFailure) {
            _ = try await client.request(.post, path + "/compact")
        } catch {
            throw CommandFailure(.error, error.message, isTransient: true)
        }
        throw CommandFailure(.error, "the node has not begun", isTransient: true)
    }
}
