import KVProtocols
import KVReplication
import KVStorage
import KVPeers
import Logging

/// Reads that bypass the state machines: listings, and the local replica's record of a key.
///
/// A read that misses the cache keeps no partial result. It restarts when its fetches have finished, so that it sees
/// the store at a single point in time.
final class LocalReads {
    /// A page of keys. `resumeAfter` is the key up to which the page is complete; `nil` if no keys follow.
    typealias KeyPage = (keys: [Key], resumeAfter: Key?)

    private enum Job {
        case record(PartitionID, Key, (Result<Record?, StorageError>) -> Void)
        case records(PartitionID, [Key], (Result<[Record?], StorageError>) -> Void)
        case keys(
            PartitionID, ListRequest, wallTime: UInt64, deadline: UInt64, (Result<KeyPage?, StorageError>) -> Void)
        case localPage(ListRequest, @Sendable (ListReply) -> Void)
        case leaderPage(
            [PartitionID], ListRequest, requester: NodeID, holdLimit: UInt32?, deadline: UInt64,
            @Sendable (PeerReply?) -> Void)

        /// Whether the job is a page request: it scans several partitions for one page of an HTTP client's listing.
        var isPageRequest: Bool {
            switch self {
            case .localPage, .leaderPage: true
            case .record, .records, .keys: false
            }
        }
    }

    /// Normally, a read that misses the cache waits for a prefetch. It blocks the event loop instead if this many reads
    /// are already waiting, or if it has reached `maximumAttempts` attempts.
    private static let maximumWaiting = 1_024
    private static let maximumAttempts = 64
    private static let maximumSeekingAttempts: Int = 8

    /// Once a turn of the event loop has taken this long, further page requests wait for the next turn, so that
    /// heartbeats can be handled between pages.
    private static let pageBudgetMilliseconds: UInt64 = 20

    /// For how long an application's scan is repeated while its checks fail.
    private static let keyScanMilliseconds: UInt64 = 2_000

    let checks: PageChecks
    private let context: CoreContext
    private let replicas: Replicas
    private let operations: OperationRunner
    private let integrityChecker: IntegrityChecker
    private let holds: NodeHolds
    private var waiting: [(job: Job, attempt: Int, fetches: [Fetch])] = []
    /// The page requests that wait for a later turn, oldest first.
    private var postponedPageRequests: [Job] = []
    /// The page requests that this node has received as a leader in the current turn.
    private var newPageRequests: [Job] = []
    private var barriers = PageBarriers()
    /// When the last turn that scanned a page began.
    private var lastPageTurnAt: UInt64?

    init(
        context: CoreContext, replicas: Replicas, operations: OperationRunner, integrityChecker: IntegrityChecker,
        holds: NodeHolds, checks: PageChecks
    ) {
        self.context = context
        self.replicas = replicas
        self.operations = operations
        self.integrityChecker = integrityChecker
        self.holds = holds
        self.checks = checks
    }

    func read(_ partition: PartitionID, _ key: Key, completion: @escaping (Result<Record?, StorageError>) -> Void) {
        run(.record(partition, key, completion), attempt: 1)
    }

    /// Reads the records of `keys`, up to a total of about 4 MiB: see `PartitionReader.read`.
    func read(_ partition: PartitionID, _ keys: [Key], completion: @escaping (Result<[Record?], StorageError>) -> Void)
    {
        run(.records(partition, keys, completion), attempt: 1)
    }

    /// Lists one page of the keys that are live at the wall-clock time `wallTime`: see `PartitionReader.keys`. The page
    /// has passed `PageChecks`.
    func list(
        _ partition: PartitionID, _ request: ListRequest, liveAt wallTime: UInt64,
        completion: @escaping (Result<KeyPage?, StorageError>) -> Void
    ) {
        let deadline: UInt64 = context.now + Self.keyScanMilliseconds
        run(.keys(partition, request, wallTime: wallTime, deadline: deadline, completion), attempt: 1)
    }

    /// Like `read`, but blocks on a slow backend.
    func readBlocking(_ partition: PartitionID, _ keys: [Key]) -> [Record?] {
        var (records, bytes): ([Record?], Int) = ([], 0)
        for key in keys where bytes < PageLimits.maximumValueBytes {
            // The error can be ignored here: the operation that later confirms this result hits it too, and repairs the
            // record.
            let record = try? context.storage.read(partition, key)
            bytes += record?.value?.count ?? 0
            records.append(record)
        }
        return records
    }

    /// Like `list`, but blocks on a slow backend, and cannot wait for checks. It serves simulations, which have no
    /// worker thread.
    func listBlocking(_ partition: PartitionID, _ request: ListRequest, liveAt wallTime: UInt64) -> KeyPage? {
        guard let page = scan(partition, request, wallTime: wallTime, mayBlock: true) else { return nil }
        checks.rememberTombstones(of: page)
        return Self.keys(of: page)
    }

    private func scan(_ partition: PartitionID, _ request: ListRequest, wallTime: UInt64, mayBlock: Bool) -> PageMerge?
    {
        merge(
            [partition], request, wallTime: wallTime, mayBlock: mayBlock,
            maximumEntries: KeyScan.maximumEntries(forLimit: request.limit))
    }

    private static func keys(of page: PageMerge) -> KeyPage? {
        page.incompletePartitions.isEmpty ? (page.entries.map(\.key), page.resumeAfter) : nil
    }

    /// Lists this node's replicas, which may be stale.
    func listLocally(_ request: ListRequest, completion: @escaping @Sendable (ListReply) -> Void) {
        startPage(.localPage(request, completion))
    }

    /// Lists partitions that this node leads. The page is returned only after a read barrier has confirmed the
    /// leadership in each partition, which shows that everything the scan saw is committed.
    /// - Parameter holdLimit: if set, this is round 1 of a cut instead. The reply is `.held`, and the page is returned
    ///   in round 2.
    func listAsLeader(
        _ partitions: [PartitionID], _ request: ListRequest, for requester: NodeID, holdLimit: UInt32? = nil,
        deadline: UInt64,
        completion: @escaping @Sendable (PeerReply?) -> Void
    ) {
        newPageRequests.append(
            .leaderPage(partitions, request, requester: requester, holdLimit: holdLimit, deadline: deadline, completion)
        )
    }

    /// Scans all pages that were requested in this turn together, so that they share their read barriers.
    func endTurn() {
        if !newPageRequests.isEmpty {
            for job in exchange(&newPageRequests, with: []) { startPage(job) }
            barriers.begin(on: operations, now: context.now)
        }
        checks.endTurn()
    }

    private var isPageBudgetExhausted: Bool {
        lastPageTurnAt == context.now
            && context.clock.monotonicMilliseconds() >= context.now + Self.pageBudgetMilliseconds
    }

    private func startPage(_ job: Job) {
        guard isPageBudgetExhausted || !postponedPageRequests.isEmpty, postponedPageRequests.count < Self.maximumWaiting
        else {
            return run(job, attempt: 1)
        }
        postponedPageRequests.append(job)
    }

    func resumePrefetched() {
        resumeWaitingReads()
        // A postponed page runs as a second attempt, so that it is dropped if its deadline has passed.
        while !postponedPageRequests.isEmpty, !isPageBudgetExhausted {
            run(postponedPageRequests.removeFirst(), attempt: 2)
        }
        barriers.begin(on: operations, now: context.now)
    }

    private func resumeWaitingReads() {
        guard !waiting.isEmpty else { return }
        let all = waiting
        waiting = []
        for entry in all {
            if entry.fetches.reversed().allSatisfy(\.isDone), !(entry.job.isPageRequest && isPageBudgetExhausted) {
                run(entry.job, attempt: entry.attempt + 1)
                barriers.begin(on: operations, now: context.now)
            } else {
                waiting.append(entry)
            }
        }
    }

    /// Fails the waiting reads, because the node is stopping.
    func stop() {
        checks.stop()
        for job in waiting.map(\.job) + postponedPageRequests + exchange(&newPageRequests, with: []) {
            switch job {
            case .record(_, _, let completion): completion(.failure(CoreLoop.stoppedError))
            case .records(_, _, let completion): completion(.failure(CoreLoop.stoppedError))
            case .keys(_, _, _, _, let completion): completion(.failure(CoreLoop.stoppedError))
            case .localPage(_, let completion): completion(.unavailable(partitionCount: context.settings.partitions))
            case .leaderPage(_, _, _, _, _, let completion): completion(nil)
            }
        }
        (waiting, postponedPageRequests) = ([], [])
    }

    private func run(_ job: Job, attempt: Int) {
        if job.isPageRequest { lastPageTurnAt = context.now }
        let mayBlock = attempt >= Self.maximumAttempts || waiting.count >= Self.maximumWaiting
        switch job {
        case .record(let partition, let key, let completion):
            guard replicas[partition]?.machine.isMember == true else {
                let message = "this node has no replica of the key; send the request to one of its replicas"
                return completion(.failure(StorageError(.invalid, message)))
            }
            guard mayBlock || context.storage.prefetch(partition, key, value: true, lane: .client) else { break }
            return completion(Result { () throws(StorageError) in try context.storage.read(partition, key) })
        case .records(let partition, let keys, let completion):
            let lane: ReadLane = .client(keyCount: keys.count)
            guard
                mayBlock
                    || keys.count(where: { !context.storage.prefetch(partition, $0, value: true, lane: lane) }) == 0
            else { break }
            return completion(.success(readBlocking(partition, keys)))
        case .keys(let partition, let request, let wallTime, let deadline, let completion):
            // A replica that failed a check gives up its leadership, and may be wiped before the next attempt.
            guard replicas[partition]?.machine.isLeading == true else { return completion(.success(nil)) }
            // If the clock has stepped back, the keys that seemed to have expired cannot be deleted.
            guard let page = scan(partition, request, wallTime: min(wallTime, context.wallTime), mayBlock: mayBlock)
            else { break }
            return checks.check(page, requester: nil) { [unowned self] page, failed in
                guard !failed.isEmpty else { return completion(.success(Self.keys(of: page))) }
                guard context.now < deadline else { return completion(.success(nil)) }
                waiting.append((job, 0, []))
            }
        case .localPage(let request, let completion):
            let local = request.partitions(of: context.settings.partitions).filter {
                replicas[$0]?.machine.isMember == true
            }
            guard let page = merge(local, request, attempt: attempt, mayBlock: mayBlock) else { break }
            checks.rememberTombstones(of: page)
            let entries = page.entries.map { ListReply.Entry(key: $0.key, record: $0.record) }
            return completion(
                ListReply(entries: entries, resumeAfter: page.resumeAfter, incomplete: page.incompletePartitions))
        case .leaderPage(let partitions, let request, let requester, let holdLimit, let deadline, let completion):
            guard attempt == 1 || context.now < deadline else { return completion(nil) }
            var led: [PartitionID] = partitions
            led.removeAll { (holdLimit == nil ? replicas[$0]?.machine.isLeading : replicas[$0]?.mayBeginHold) != true }
            let withheld = holdLimit == nil ? [:] : withheldWrites(in: led)
            guard let merged = merge(led, request, attempt: attempt, mayBlock: mayBlock, withheld: withheld) else {
                break
            }
            let unavailable: Set<PartitionID> = led.count < partitions.count ? Set(partitions).subtracting(led) : []
            let page = ScannedPage(merged, unavailable: unavailable, partitionCount: context.settings.partitions)
            let endCheck: () -> Void = page.beginCheck()
            checks.check(merged, requester: requester) { checked, failed in
                page.merge = checked
                page.unavailable.formUnion(failed)
                endCheck()
            }
            guard let holdLimit else { return barriers.add(page, of: led, deadline: deadline, completion: completion) }
            let range = HeldRange(
                prefix: request.prefix, after: request.after, through: merged.resumeAfter ?? request.trimming.end)
            let (id, held) = holds.begin(led, range: range, limit: holdLimit, page: page)
            return completion(.held(id: id, held))
        }
        waiting.append((job, attempt, context.prefetcher.takeMisses()))
    }

    /// The writes that precede a cut taken now, but that the partitions' stores lack.
    private func withheldWrites(in partitions: [PartitionID]) -> [PartitionID: [Key: Record]] {
        var all: [PartitionID: [Key: Record]] = [:]
        for partition in partitions {
            if let writes = replicas[partition]?.withheldWrites, !writes.isEmpty { all[partition] = writes }
        }
        return all
    }

    /// Builds the page of a page request. Each group of a listing with a delimiter may need another round of
    /// prefetches, so after `maximumSeekingAttempts` each further attempt halves the page.
    private func merge(
        _ partitions: [PartitionID], _ request: ListRequest, attempt: Int, mayBlock: Bool,
        withheld: [PartitionID: [Key: Record]] = [:]
    ) -> PageMerge? {
        var request: ListRequest = request
        if !request.trimming.delimiter.isEmpty, attempt > Self.maximumSeekingAttempts {
            request.limit = max(1, request.limit >> (attempt - Self.maximumSeekingAttempts))
        }
        return merge(partitions, request, wallTime: context.wallTime, mayBlock: mayBlock, withheld: withheld)
    }

    /// Scans the partitions and merges their keys into one page. Returns `nil` if prefetches have to finish first.
    private func merge(
        _ partitions: [PartitionID], _ request: ListRequest, wallTime: UInt64, mayBlock: Bool,
        maximumEntries: Int = PageLimits.maximumExaminedEntries, withheld: [PartitionID: [Key: Record]] = [:]
    ) -> PageMerge? {
        let page = PageMerge(
            partitions, request, storage: context.storage, wallTime: wallTime, mayBlock: mayBlock,
            maximumEntries: maximumEntries, withheld: withheld)
        guard !context.prefetcher.hasMisses else { return nil }
        for (partition, error) in page.failures {
            context.logger.error("scan failed", metadata: ["kv.partition": "\(partition)", "error": "\(error)"])
        }
        for (partition, key, error) in page.corruptRecords {
            integrityChecker.handleCorruptRecord(partition, key, error, wasFoundInThisTurn: true)
        }
        return page
    }
}
