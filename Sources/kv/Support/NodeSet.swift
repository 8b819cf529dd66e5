import KVClient
import KVDocuments
import KVServer

/// A set of nodes named `NAME-0` to `NAME-(count - 1)`, such as the pods of a Kubernetes StatefulSet. `reconcile()`
/// scales the cluster so that these are its only nodes with names of this form.
struct NodeSet {
    static let maximumCount: Int = 256
    /// The TTL of an invitation to join the cluster. It is long because a pod can wait a long time for a machine or a
    /// volume.
    private static let invitationTTLSeconds: Int = 30 * 86_400

    let name: String
    let count: Int
    let client: StoreClient

    /// Invites the missing nodes and drains the surplus nodes. Safe to call again after any failure.
    /// - Throws: a transient `CommandFailure` while the set must not be resized or restarted yet.
    func reconcile() async throws {
        guard try await client.fetchDocument("/health", as: HealthDocument.self).active != nil else {
            throw transientFailure("no embedded controller is active")
        }
        let nodes: [NodeDocument] = try await client.fetchDocument("/nodes", as: NodesDocument.self).nodes.filter {
            $0.id != 0
        }
        let nodesByNumber: [Int: NodeDocument] = Dictionary(
            nodes.compactMap { node in number(of: node.name).map { ($0, node) } },
            uniquingKeysWith: { first, _ in first })
        guard !nodesByNumber.isEmpty else {
            throw CommandFailure(.error, "the cluster has no node named like \(name)-0; see `kv nodes` for the names")
        }
        let surplus: [NodeDocument] = nodesByNumber.filter { $0.key >= count }.sorted { $0.key > $1.key }.map(\.value)
        let missing: [Int] = (0..<count).filter { nodesByNumber[$0] == nil }
        let remaining: [NodeDocument] = nodes.filter { number(of: $0.name) ?? 0 < count }
        let replicationFactor: Int = try await client.fetchDocument("/policy", as: PolicyDocument.self).replicas
        if !surplus.isEmpty { try requireReplicationFactor(replicationFactor, nodes: remaining.count + missing.count) }
        try await withdrawInvitations(except: Set(nodesByNumber.keys))
        for node in (0..<count).compactMap({ nodesByNumber[$0] }) where node.removing == true {
            // Cancel the removal of a node that belongs to the set again. If the removal has just finished, the next
            // attempt invites the node.
            guard try await sendIfNodeExists(.post, "/nodes/\(node.name)/undrain") else {
                throw transientFailure("\(node.name) has left")
            }
        }
        let notYetDrained: [NodeDocument] = surplus.filter { $0.removing != true || $0.drained != true }
        if !notYetDrained.isEmpty {
            try await drain(notYetDrained, to: remaining, replicationFactor: replicationFactor)
        }
        for number in missing {
            _ = try await client.request(
                .post, "/join?name=\(name)-\(number)&configured=true&ttl=\(Self.invitationTTLSeconds)")
        }
        // Skip the restart check if nodes are being added. The highest-numbered node is then a new one, and its
        // readiness probe already delays a rolling restart.
        if let highestNode = nodesByNumber[count - 1], missing.isEmpty { try await requireSafeToRestart(highestNode) }
    }

    /// Returns N for a node named `NAME-N`; `nil` for any other name.
    private func number(of node: String) -> Int? {
        guard let number = Int(node.dropFirst(name.count + 1)), number >= 0, node == "\(name)-\(number)" else {
            return nil
        }
        return number
    }

    /// Starts draining the surplus nodes, and throws a transient failure so that the caller waits for the drain. Checks
    /// first that enough healthy nodes remain, because the controller checks each removal separately: it would accept
    /// the first removals and reject only the one that leaves too few nodes.
    private func drain(_ surplus: [NodeDocument], to remaining: [NodeDocument], replicationFactor: Int) async throws
        -> Never
    {
        let names: String = surplus.map(\.name).joined(separator: ", ")
        let unhealthy: [NodeDocument] = remaining.filter { [.failed, .down, .degraded, .draining].contains($0.state) }
        let problems: String = unhealthy.map { "; \($0.name) is \($0.state.rawValue)" }.joined()
        guard remaining.count - unhealthy.count >= replicationFactor else {
            throw transientFailure(
                "cannot drain \(names) to fewer than \(counted(replicationFactor, "healthy node"))\(problems); see `kv status`"
            )
        }
        for node in surplus where node.removing != true {
            // Defer the removal until the node stops. A removed node fails every request, and clients stay connected to
            // the node until its pod stops.
            _ = try await client.request(.delete, "/nodes/\(node.name)?after_stop=true")
        }
        throw transientFailure("draining \(names), which continues without this command\(problems); see `kv moves`")
    }

    private func requireReplicationFactor(_ replicationFactor: Int, nodes: Int) throws {
        guard nodes < replicationFactor else { return }
        throw CommandFailure(
            .error,
            "cannot scale down to \(counted(nodes, "node")), because the replication factor is \(replicationFactor); nothing was "
                + "changed. Keep at least \(replicationFactor) nodes, or first run `kv policy --replicas \(nodes)`")
    }

    /// Withdraws the invitations of an earlier scale-up whose nodes have not joined, for node numbers from `count`
    /// upward. The numbers of the invited nodes and the joined nodes together have no gaps, so the search ends at the
    /// first uninvited number above all joined nodes.
    private func withdrawInvitations(except joinedNumbers: Set<Int>) async throws {
        for number in count..<Self.maximumCount where !joinedNumbers.contains(number) {
            let wasInvited: Bool = try await sendIfNodeExists(.delete, "/nodes/\(name)-\(number)")
            if !wasInvited, number > joinedNumbers.max() ?? 0 { return }
        }
    }

    /// Throws a transient failure while a partition of the node lacks a replica or a leader. Nothing else protects the
    /// first step of a rolling restart, because Kubernetes begins by restarting the highest-numbered pod even if other
    /// pods are down.
    private func requireSafeToRestart(_ node: NodeDocument) async throws {
        guard node.state != .down, node.state != .failed else { return }
        let degradedPartitionCount: Int = try await client.fetchDocument("/partitions", as: PartitionsDocument.self)
            .partitions.count {
                [.underReplicated, .leaderless].contains($0.state)
                    && ($0.members + ($0.previous ?? [])).contains(node.name)
            }
        guard degradedPartitionCount > 0 else { return }
        throw transientFailure(
            "\(node.name) cannot be restarted, because \(degradedPartitionCount) of its partitions lack a replica or a leader; see `kv status`"
        )
    }

    /// Sends a request about a node. Returns `false` if the controller does not know the node.
    private func sendIfNodeExists(_ method: Transport.Method, _ target: String) async throws -> Bool {
        do throws(CommandFailure) {
            _ = try await client.request(method, target)
            return true
        } catch {
            guard error.problemCode == "unknown_node" else { throw error }
            return false
        }
    }

    private func transientFailure(_ reason: String) -> CommandFailure {
        CommandFailure(.error, reason, isTransient: true)
    }
}
