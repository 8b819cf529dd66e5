internal import KVProtocols

/// The whole configuration during validation. `Field.checking` covers all that the schema declares. This type adds the
/// defaults and checks that depend on other settings.
struct ClusterDraft {
    let root: Field
    let cluster: Field
    /// The separate controller process; `nil` if the controller is embedded.
    let controller: Field?
    let nodes: [Field]
    /// `nil` if a problem has been reported.
    private(set) var policy: ReplicationPolicy?

    var servers: [Field] { [controller].compactMap { $0 } + nodes }

    init(_ json: JSONNode, factories: [BackendFactory], _ problems: inout ProblemLog) {
        root = Field.checking(json, &problems)
        (cluster, nodes) = (root["cluster"], root["nodes"].validChildren)
        let isEmbedded: Bool? = root["controller"]["embedded"].boolean
        controller = isEmbedded == false ? root["controller"] : nil
        completeReplication(&problems)
        if isEmbedded == true { checkEmbeddedController(&problems) }
        for name in ["listen", "backend"] { controller?[name].require(&problems) }
        let scheme: String = cluster["security_folder"].value == nil ? "http" : "https"
        for server in servers {
            server.completeAddresses(url: "public_url", scheme: scheme, &problems)
            server["backend"].checkBackend(factories, &problems)
        }
        // `cluster.limits` holds only the limits that replace the nodes' defaults.
        cluster["limits"].children.removeAll { !$0.isWritten }
        for node in nodes {
            node.completeNodeAddresses(scheme: scheme, &problems)
            node.completeLimits(inheriting: cluster["limits"], &problems)
        }
    }

    private func checkEmbeddedController(_ problems: inout ProblemLog) {
        for field in root["controller"].children where field.name != "embedded" && field.isWritten {
            problems.report(field, "does not apply to an embedded controller, which runs in the nodes; remove it")
        }
        root["controller"].children.removeAll { $0.name != "embedded" }
        for node in nodes where !node["control_listen"].isWritten {
            problems.report(
                node["control_listen"],
                "is required with an embedded controller; specify the HOST:PORT for the console and the admin API")
        }
    }

    /// The default is three replicas with majority quorums, even if the file has fewer nodes. If `replication` is
    /// present without `replicas`, the default replica count is capped at the number of nodes in the file.
    private mutating func completeReplication(_ problems: inout ProblemLog) {
        let fields: Field = cluster["replication"]
        let nodeCount: Int = root["nodes"].children.count
        let limit: Int = fields.isWritten && nodeCount > 0 ? nodeCount : .max
        guard let replicas = fields["replicas"].setDefault(min(ReplicationPolicy.standard.replicas, limit)),
            let write = fields["write_quorum"].setDefault(replicas / 2 + 1),
            let read = fields["read_quorum"].setDefault(replicas / 2 + 1)
        else { return }
        do throws(PolicyError) {
            policy = try ReplicationPolicy(replicas: replicas, write: write, read: read)
        } catch {
            switch error {
            case .replicas: problems.report(fields["replicas"], error.description)
            case .write: problems.report(fields["write_quorum"], error.description)
            case .read, .disjoint: problems.report(fields["read_quorum"], error.description)
            }
        }
    }
}
