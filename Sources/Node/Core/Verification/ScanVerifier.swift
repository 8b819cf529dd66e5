import DequeModule
import KVPeers
import KVProtocols
import KVReplication
import KVStorage

/// Implements protocol rule 14 for listings: no page rests on one backend alone.
///
/// As for a get, a follower confirms what the backend returned, and if none does, this node attests it. Attesting reads
/// about 64 keys in each partition, where a page of ten keys reads four. That is cheaper than a message for one or two
/// partitions, and far more expensive for many.
final class ScanVerifier {
    /// The reads of one page in one partition.
    private struct Scan {
        enum State { case waiting, attesting, finished }

        let replica: LocalReplica
        let changeCount: UInt64
        var claim: ScanClaim
        var tombstoneRuns: [ListingStep] = []
        var state: State = .waiting

        mutating func add(_ step: ListingStep, seed: UInt64) {
            if let after = step.request.after, let last = claim.intervals.indices.last,
                claim.intervals[last].through == after
            {
                claim.intervals[last].through = step.resumeAfter
                claim.intervals[last].count += step.entries.count
            } else {
                claim.intervals.append(
                    .init(after: step.request.after, through: step.resumeAfter, count: step.entries.count))
            }
            for entry in step.entries {
                claim.versions &+= PartitionDigest.hash(entry.key, entry.record?.version ?? .zero, seed: seed)
            }
            if step.isRunOfTombstones { tombstoneRuns.append(step) }
        }
    }

    private final class Page {
        let prefix: [UInt8]
        var scans: [Scan]
        var unfinishedCount: Int
        var failed: [PartitionID] = []
        /// `nil` once it has been called, because it holds the page's values.
        var completion: ((_ failed: [PartitionID]) -> Void)?

        init(prefix: [UInt8], scans: consuming [Scan], completion: @escaping ([PartitionID]) -> Void) {
            self.prefix = prefix
            self.unfinishedCount = scans.count
            self.scans = scans
            self.completion = completion
        }
    }

    private struct Request {
        let id: UInt64
        let follower: NodeID
        let sentAt: UInt64
        let page: Page
        /// The positions in `page.scans` of the claims that were sent.
        let indices: [Int]
        var isOverdue: Bool = false
    }

    /// Up to this many intervals of a page are attested without asking a follower.
    private static let maximumIntervalsToAttest: Int = 2
    /// A request is forgotten after this long, so that a lost reply does not exclude its follower forever.
    private static let requestLifetimeMilliseconds: UInt64 = 5_000

    private let context: CoreContext
    private let cluster: ClusterState
    private let peers: Peers
    private let replicas: Replicas
    private let runner: ScanCheckRunner
    /// The requests that await a reply, oldest first.
    private var requests: Deque<Request> = []
    /// The followers with an overdue request.
    private var silentFollowers: Set<NodeID> = []
    /// When each follower last left a claim unconfirmed.
    private var lastRejectionAt: [NodeID: UInt64] = [:]

    init(context: CoreContext, cluster: ClusterState, peers: Peers, replicas: Replicas, runner: ScanCheckRunner) {
        self.context = context
        self.cluster = cluster
        self.peers = peers
        self.replicas = replicas
        self.runner = runner
    }

    /// How long a page waits for a follower before this node attests it.
    private var patienceMilliseconds: UInt64 { context.prefetcher.isSlow ? 250 : 20 }

    func isEnabled(in partition: PartitionID) -> Bool {
        cluster.level >= ClusterLevel.cuts && replicas[partition]?.verifiesScans == true
    }

    /// Verifies the reads of one page, which must be from this turn, with no write since.
    /// - Parameters:
    ///   - steps: in order of partition, and then of key. They all have one prefix.
    ///   - requester: the node that gets the page. It is the preferred follower, because the claims can share their
    ///     frames with the listing's own messages.
    ///   - completion: called once, possibly before this returns, with the partitions that were not verified.
    func verify(_ steps: [ListingStep], requester: NodeID?, completion: @escaping (_ failed: [PartitionID]) -> Void) {
        let storage: NodeStorage = context.storage
        var scans: [Scan] = []
        scans.reserveCapacity(steps.count)
        for step in steps {
            let partition: PartitionID = step.request.partition
            if scans.last?.claim.partition != partition {
                guard isEnabled(in: partition), let replica = replicas[partition] else {
                    if step.isRunOfTombstones { storage.rememberTombstones([step], except: [], in: partition) }
                    continue
                }
                let claim = ScanClaim(
                    partition: partition, digest: storage.digestTotal(of: partition), intervals: [], versions: 0)
                scans.append(Scan(replica: replica, changeCount: replica.storeChangeCount, claim: claim))
            }
            scans[scans.count - 1].add(step, seed: storage.digestSeed)
        }
        guard !scans.isEmpty else { return completion([]) }
        start(Page(prefix: steps[0].request.prefix, scans: scans, completion: completion), requester: requester)
    }

    private func start(_ page: Page, requester: NodeID?) {
        var (unasked, quota): ([Int], Int) = (Array(page.scans.indices), ScanCheckRunner.quota)
        if page.scans.reduce(0, { $0 + $1.claim.intervals.count }) <= Self.maximumIntervalsToAttest {
            attest(unasked, of: page, quota: &quota)
        }
        // An attestation that cannot finish now may take long: after a restart, it needs a scan of the partition.
        guard page.unfinishedCount > 0 else { return }
        for follower in peers.connected.sorted(by: { rank(of: $0, requester) < rank(of: $1, requester) }) {
            let split: Int = unasked.partition { page.scans[$0].replica.isFollowerInSync(follower) }
            var indices = Array(unasked[split...])
            unasked.removeLast(indices.count)
            if silentFollowers.contains(follower) { attest(indices, of: page, quota: &quota) }
            indices.removeAll { page.scans[$0].state == .finished }
            guard !indices.isEmpty else { continue }
            let id: UInt64 = peers.newID()
            requests.append(Request(id: id, follower: follower, sentAt: context.now, page: page, indices: indices))
            let claims: [ScanClaim] = indices.map { page.scans[$0].claim }
            peers.post(.request(id: id, .confirmScans(claims, prefix: page.prefix)), to: follower)
        }
        attest(unasked, of: page, quota: &quota)
    }

    /// The follower with the lowest rank is asked. Followers that have rejected a claim in the last second take turns.
    /// Among equals, each node prefers the next ID after its own, which spreads the work.
    private func rank(of follower: NodeID, _ requester: NodeID?) -> (Int, UInt64, UInt32) {
        let rejectedAt: UInt64 = lastRejectionAt[follower].flatMap { context.now < $0 + 1_000 ? $0 : nil } ?? 0
        let distance: UInt32 = follower == requester ? 0 : follower.rawValue &- cluster.me.rawValue
        return (silentFollowers.contains(follower) ? 1 : 0, rejectedAt, distance)
    }

    private func attest(_ indices: [Int], of page: Page, quota: inout Int) {
        for index in indices where page.scans[index].state == .waiting {
            page.scans[index].state = .attesting
            let scan: Scan = page.scans[index]
            let check = ScanCheck(
                scan.claim, prefix: page.prefix, on: scan.replica, source: .attested, changeCount: scan.changeCount)
            runner.attest(check, quota: &quota, while: { page.scans[index].state != .finished }) { [unowned self] in
                finish(index, of: page, isVerified: $0)
            }
        }
    }

    private func finish(_ index: Int, of page: Page, isVerified: Bool) {
        guard exchange(&page.scans[index].state, with: .finished) != .finished else { return }
        // Later listings skip these runs unverified, so they must not rest on one backend either.
        if isVerified, !page.scans[index].tombstoneRuns.isEmpty { rememberTombstones(of: page.scans[index]) }
        if !isVerified { page.failed.append(page.scans[index].claim.partition) }
        page.unfinishedCount -= 1
        if page.unfinishedCount == 0, let completion = page.completion.take() { completion(page.failed) }
    }

    private func rememberTombstones(of scan: Scan) {
        guard replicas[scan.claim.partition] === scan.replica,
            let changes = scan.replica.storeChanges(since: scan.changeCount)
        else { return }
        context.storage.rememberTombstones(scan.tombstoneRuns, except: changes.map(\.key), in: scan.claim.partition)
    }

    /// Handles a follower's reply, and attests the scans that it has not confirmed.
    func receive(confirmed: [PartitionID], id: UInt64, from node: NodeID) {
        guard let index = requests.firstIndex(where: { $0.id == id && $0.follower == node }) else { return }
        let request: Request = requests.remove(at: index)
        if request.isOverdue { silentFollowers.remove(node) }
        let confirmed = PartitionSet(confirmed)
        var quota: Int = ScanCheckRunner.quota
        for index in request.indices {
            if confirmed.contains(request.page.scans[index].claim.partition) {
                finish(index, of: request.page, isVerified: true)
            } else {
                lastRejectionAt[node] = context.now
                attest([index], of: request.page, quota: &quota)
            }
        }
    }

    func stop() {
        for request in exchange(&requests, with: []) {
            for index in request.indices { finish(index, of: request.page, isVerified: false) }
        }
    }

    /// Attests the scans whose follower is late. A late confirmation still ends the attestation.
    func endTurn() {
        guard !requests.isEmpty else { return }
        var (quota, overdue): (Int, [Request]) = (ScanCheckRunner.quota, [])
        for index in requests.indices where !requests[index].isOverdue {
            guard context.now >= requests[index].sentAt + patienceMilliseconds else { break }
            requests[index].isOverdue = true
            silentFollowers.insert(requests[index].follower)
            overdue.append(requests[index])
        }
        while let oldest = requests.first, context.now >= oldest.sentAt + Self.requestLifetimeMilliseconds {
            silentFollowers.remove(requests.removeFirst().follower)
        }
        for request in overdue { attest(request.indices, of: request.page, quota: &quota) }
    }
}
