import KVPeers
import KVProtocols
import KVReplication
import KVStorage

/// Confirms the `ScanClaim`s of other nodes, by repeating their scans on this node's replicas.
final class ScanWitness {
    private let context: CoreContext
    private let peers: Peers
    private let replicas: Replicas
    private let runner: ScanCheckRunner
    /// The number of claims whose versions differed from this node's although the digests agreed.
    private(set) var mismatchCount: UInt64 = 0

    init(context: CoreContext, peers: Peers, replicas: Replicas, runner: ScanCheckRunner) {
        self.context = context
        self.peers = peers
        self.replicas = replicas
        self.runner = runner
    }

    /// Replies with the partitions whose claims this node confirms. It must be called before any later message of the
    /// leader is handled: a follower that keeps up then has exactly the leader's digest, even under continuous writes.
    func serve(_ claims: [ScanClaim], prefix: [UInt8], id: UInt64, from node: NodeID) {
        var (confirmed, remaining, quota): ([PartitionID], Int, Int) = ([], claims.count + 1, ScanCheckRunner.quota)
        confirmed.reserveCapacity(claims.count)
        let finishOne: () -> Void = { [peers] in
            remaining -= 1
            if remaining == 0 { peers.post(.reply(id: id, .scansConfirmed(confirmed)), to: node) }
        }
        let record: (ScanCheck, ScanCheck.Verdict) -> Void = { [unowned self] check, verdict in
            if case .matches = verdict { confirmed.append(check.claim.partition) }
            if case .differs(let versions) = verdict { attest(check, found: versions) }
            finishOne()
        }
        for claim in claims {
            guard let replica = replicas[claim.partition],
                context.storage.digestTotal(of: claim.partition) == claim.digest
            else {
                finishOne()
                continue
            }
            let check = ScanCheck(
                claim, prefix: prefix, on: replica, source: .backend, changeCount: replica.storeChangeCount)
            runner.run(check, quota: &quota, completion: record)
        }
        finishOne()
    }

    /// Both replicas have stored the same records, so one of the two backends is wrong. Each checks its own.
    private func attest(_ failed: ScanCheck, found versions: UInt64) {
        mismatchCount += 1
        var (claim, quota): (ScanClaim, Int) = (failed.claim, ScanCheckRunner.quota)
        claim.versions = versions
        let check = ScanCheck(
            claim, prefix: failed.prefix, on: failed.replica, source: .attested, changeCount: failed.changeCount)
        runner.attest(check, quota: &quota) { _ in }
    }
}
