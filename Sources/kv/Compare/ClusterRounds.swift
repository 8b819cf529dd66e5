import KVBackendBench

/// Measures a cluster on each backend for `kv backend compare`.
///
/// The clusters take short turns, because a machine's speed drifts. A node buffers writes for longer than a turn, so a
/// cluster that kept running would flush during another's turn. Each cluster is therefore paused between its turns. It
/// keeps its backlog, and has to flush while it serves the next turn, as it would under continuous load.
struct ClusterRounds {
    let plan: ComparePlan
    let workload: ClusterWorkload
    let progress: CompareProgress

    /// Returns each candidate's operations per second in each round. All nodes have exited when it returns or throws.
    func measure(_ candidates: [CompareCandidate], in workspace: String) async throws -> [[Double]] {
        guard !candidates.isEmpty else { return [] }
        let clusters = try candidates.enumerated().map {
            try CompareCluster($1, in: "\(workspace)/cluster-\($0)", for: workload)
        }
        let result: Result<[[Double]], any Error>
        do {
            for cluster in clusters { try await prepare(cluster) }
            result = .success(try await runRounds(clusters))
        } catch {
            result = .failure(error)
        }
        for cluster in clusters { await cluster.kill() }
        return try result.get()
    }

    private func prepare(_ cluster: CompareCluster) async throws {
        progress.note("      loading the \(cluster.name) cluster")
        cluster.start()
        try await cluster.takeTurn {
            try await cluster.waitUntilSettled()
            try await workload.fill(cluster.makeClient()) { progress.show(cluster.name, fraction: $0) }
            try await cluster.waitUntilFlushed()
        }
    }

    private func runRounds(_ clusters: [CompareCluster]) async throws -> [[Double]] {
        var workloads = clusters.map { _ in workload }
        var rates = clusters.map { _ in [Double]() }
        var order = Array(clusters.indices)
        // Round 0 is not measured, because it starts with empty write buffers.
        for round in 0...plan.rounds {
            progress.note(round == 0 ? "      warming up" : "      round \(round) of \(plan.rounds)")
            for (turn, index) in order.enumerated() {
                let cluster = clusters[index]
                let completedRounds = Double(round) + Double(turn) / Double(order.count)
                progress.show(cluster.name, fraction: completedRounds / Double(plan.rounds + 1))
                let (rate, advanced) = try await cluster.takeTurn { [current = workloads[index]] in
                    var workload = current
                    return (try await workload.runRound(on: cluster.endpoints, isWarmUp: round == 0), workload)
                }
                workloads[index] = advanced
                if round > 0 { rates[index].append(rate) }
            }
            // This varies each cluster's predecessor, without giving any cluster two turns in a row.
            order[1...].reverse()
        }
        return rates
    }
}
