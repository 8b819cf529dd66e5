import KVProtocols
import KVReplication
import KVStorage

/// Establishes what a leader's scan cannot show: that its backend returned the records that were stored (rule 14), and
/// that the keys that it omitted as expired stay absent (rule 9).
final class PageChecks {
    let verifier: ScanVerifier
    let witness: ScanWitness
    private let replicas: Replicas
    private let operations: OperationRunner
    private let runner: ScanCheckRunner
    private let expiries: ExpiryCommitter

    init(context: CoreContext, cluster: ClusterState, peers: Peers, replicas: Replicas, operations: OperationRunner) {
        self.replicas = replicas
        self.operations = operations
        runner = ScanCheckRunner(context: context, replicas: replicas)
        verifier = ScanVerifier(context: context, cluster: cluster, peers: peers, replicas: replicas, runner: runner)
        witness = ScanWitness(context: context, peers: peers, replicas: replicas, runner: runner)
        expiries = ExpiryCommitter(context: context, replicas: replicas, operations: operations)
    }

    /// Checks a page directly after its scan.
    /// - Parameters:
    ///   - requester: the node that gets the page, if any.
    ///   - completion: receives the page, which may have become shorter, and the partitions for which it must not be
    ///     used. It may be called before this returns, or during a step of a state machine.
    func check(
        _ page: PageMerge, requester: NodeID?, completion: @escaping (PageMerge, _ failed: Set<PartitionID>) -> Void
    ) {
        let expiryTimes = Dictionary(page.expired.map { ($0.key, $0.record.expiresAt) }, uniquingKeysWith: max)
        var failed: Set<PartitionID> = operations.partitions(withWritesThatMayRenew: expiryTimes)
        for partition in page.inconsistentPartitions where verifier.isEnabled(in: partition) {
            replicas.step(partition, .corrupt)
            failed.insert(partition)
        }
        var remaining: Int = page.expired.count + 1
        var uncommitted: [Key: PartitionID] = [:]
        let finishOne: () -> Void = {
            remaining -= 1
            guard remaining == 0 else { return }
            var page: PageMerge = page
            // A retry would find further expired keys, so a busy node might fail every attempt until all are gone.
            if let first = uncommitted.keys.min(), !page.end(before: first) { failed.formUnion(uncommitted.values) }
            completion(page, failed)
        }
        expiries.commit(page.expired) { key, partition, isCommitted in
            if !isCommitted { uncommitted[key] = partition }
            finishOne()
        }
        verifier.verify(completeSteps(of: page), requester: requester) { unverified in
            failed.formUnion(unverified)
            finishOne()
        }
    }

    /// Lets later listings skip the tombstones of a page that needs no check itself, once they are verified.
    func rememberTombstones(of page: PageMerge) {
        verifier.verify(completeSteps(of: page).filter(\.isRunOfTombstones), requester: nil) { _ in }
    }

    private func completeSteps(of page: PageMerge) -> [ListingStep] {
        guard !page.incompletePartitions.isEmpty else { return page.steps }
        return page.steps.filter { !page.incompletePartitions.contains($0.request.partition) }
    }

    func endTurn() {
        verifier.endTurn()
        runner.endTurn()
        expiries.endTurn()
    }

    /// Fails the unfinished checks, because the node is stopping.
    func stop() {
        verifier.stop()
        runner.stop()
        expiries.stop()
    }
}
