import KVDocuments
import KVProtocols

/// Reports that a recovery has split the cluster in two.
struct SplitClusterReport {
    let view: ClusterView
    /// The names of the nodes that a recovery has split off from this cluster. See `ForeignProcesses.divergedNames`.
    let divergedNames: [String]

    /// Whether the cluster has split, and no operator has chosen this side yet.
    var awaitsChoice: Bool { divergedNames.contains { view.state.dismissed?.contains($0) != true } }

    /// Records that an operator keeps this side. That reduces the split to a note, and changes no node.
    /// - Returns: the names of the nodes on the other side.
    func dismiss(in store: StateStore) throws(ControllerError) -> [String] {
        guard !divergedNames.isEmpty else { throw ControllerError(.conflict, "There is no split to dismiss.") }
        let earlier: [String] = (view.state.dismissed ?? []).filter { !divergedNames.contains($0) }
        try store.commit { state, _ in state.dismissed = (earlier + divergedNames).suffix(ClusterMap.maximumDropped) }
        return divergedNames
    }

    func reasons() -> [HealthFinding] {
        guard awaitsChoice, let divergenceNote else { return leftBehindReasons }
        return leftBehindReasons + [HealthFinding(.clusterSplit, divergenceNote)]
    }

    private var leftBehindReasons: [HealthFinding] {
        view.droppedNodes.map { node in
            let evidence: LeftBehind? = view.heartbeats[node.id]?.leftBehind
            let witness: String = evidence?.witness.map(view.name) ?? "A controller"
            let writes: String = evidence?.wasServing == true ? " Both sides may have accepted writes since." : ""
            return HealthFinding(
                .leftBehind,
                "\(node.name) was left behind: \(witness) reports a recovery that has continued the cluster without "
                    + "it.\(writes) It has stopped serving and keeps its data, and this status is outdated")
        }
    }

    func notes() -> [String] { awaitsChoice ? [] : [divergenceNote].compactMap { $0 } }

    private var divergenceNote: String? {
        guard !divergedNames.isEmpty else { return nil }
        let members: String = Advice.commaSeparated(view.orderedNodes.map(\.name))
        return
            "The cluster has two continuations: \(Advice.commaSeparated(divergedNames)) continued apart from \(members) "
            + "after a recovery. Both may have accepted writes"
            + (awaitsChoice ? ", and both keep their data until you choose one" : ". An operator has chosen \(members)")
    }
}
