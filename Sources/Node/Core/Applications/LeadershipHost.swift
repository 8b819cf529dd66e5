import KVProtocols
import KVReplication
import KVStorage
import Logging

/// Gives a `PartitionApplication` access to its partition while this node is the partition's leader under one ballot.
final class LeadershipHost: ApplicationHost, PartitionReader {
    private static let operationTimeout: UInt64 = 10_000
    /// The maximum time for which an application can delay a leadership transfer. Clients wait during the delay.
    private static let maximumDelayMilliseconds: UInt64 = 250

    let partition: PartitionID
    var hasNewOutcomes = false
    private let ballot: Ballot
    private let context: CoreContext
    private let replicas: Replicas
    private let operations: OperationRunner
    private let reads: LocalReads
    private let mailbox: ApplicationWorker.Mailbox?
    private var worker: ApplicationWorker?
    private var hasEnded = false
    private var steppingDownSince: UInt64?
    private var isDelayingTransfer = false
    private var isWorkerFailureLogged = false
    /// Creates the worker thread. Tests replace this with a factory that fails.
    var makeWorker: (PartitionID, NodeClock, @escaping ApplicationWorker.Mailbox) throws -> ApplicationWorker = {
        try ApplicationWorker($0, clock: $1, mailbox: $2)
    }

    init(
        _ partition: PartitionID, ballot: Ballot, context: CoreContext, replicas: Replicas, operations: OperationRunner,
        reads: LocalReads, mailbox: ApplicationWorker.Mailbox?
    ) {
        self.partition = partition
        self.ballot = ballot
        self.context = context
        self.replicas = replicas
        self.operations = operations
        self.reads = reads
        self.mailbox = mailbox
    }

    /// Whether this host is still usable: it has not been stopped, the node still leads under `ballot`, and the storage
    /// has not failed.
    var isCurrent: Bool {
        !hasEnded && replicas[partition]?.leadingBallot == ballot && context.storage.failure == nil
    }

    /// Delays a planned leadership transfer while `isRequested` is `true`, for at most `maximumDelayMilliseconds`.
    func delayLeadershipTransfer(_ isRequested: Bool) {
        guard isRequested || isDelayingTransfer, isCurrent, let replica = replicas[partition] else { return }
        // Reject the application's queued operations now. The state machine would also reject them, but only after a
        // prefetch, which would delay the leadership transfer.
        if isSteppingDown { operations.rejectQueued(ofApplicationIn: partition) }
        steppingDownSince = isSteppingDown ? steppingDownSince ?? now : nil
        let shouldDelay = isRequested && now < (steppingDownSince ?? now) + Self.maximumDelayMilliseconds
        guard exchange(&isDelayingTransfer, with: shouldDelay) != shouldDelay else { return }
        replica.delayStepDown(shouldDelay)
        guard !shouldDelay, steppingDownSince.take() != nil else { return }
        // Tick now, because the application may be busy again by the next regular tick.
        replicas.step(partition, .tick)
        hasNewOutcomes = true
    }

    func stop() {
        hasEnded = true
        worker.take()?.stop()
    }

    // MARK: ApplicationHost

    var now: UInt64 { context.now }
    var wallMilliseconds: UInt64 { context.wallTime }
    var reader: any PartitionReader { self }
    var areReadsSlow: Bool { context.prefetcher.isSlow }
    var isFlushingBacklog: Bool {
        (context.storage.isOverOverlayLimit || context.storage.isOverUnflushedLimit)
            && context.storage.degradation == nil
    }

    func ownsKey(_ key: Key) -> Bool { key.partition(of: context.settings.partitions) == partition }

    func submit(_ operation: Operation, completion: @escaping (Outcome) -> Void) {
        guard isCurrent else { return completion(.rejected(.notLeader(leader: nil))) }
        operations.begin(
            partition, operation, deadline: now + Self.timeout(of: operation),
            from: .application(ballot) { [self] outcome in
                hasNewOutcomes = true
                completion(outcome)
            })
    }

    /// Returns the operation's timeout in milliseconds. A large transaction gets a longer timeout, because it would
    /// otherwise be retried while a slow link was still carrying it.
    static func timeout(of operation: Operation) -> UInt64 {
        var bytes = 0
        if case .transaction(let transaction) = operation {
            for case .put(_, let value, _, _) in transaction.then { bytes += value.count }
        }
        return operationTimeout + UInt64(bytes / Operation.minimumBytesPerMillisecond)
    }

    func suspendExpiry(of prefix: [UInt8]) { replicas.expiryQueue.holds.hold(prefix, at: context.wallTime) }
    func resumeExpiry(of prefix: [UInt8]) { replicas.expiryQueue.holds.release(prefix) }

    func takeExpirations(tagged tag: [UInt8]) -> [Expiration] { replicas.expirationLog.take(tag) }
    var droppedExpirationCount: UInt64 { replicas.expirationLog.droppedCount }

    var isSteppingDown: Bool { replicas[partition]?.machine.isSteppingDown == true }
    var endedLeadership: EndedLeadership? {
        replicas[partition]?.machine.lastEndedLeadership.flatMap { $0.ballot == ballot ? $0 : nil }
    }

    func directlyFollows(_ predecessor: EndedLeadership) -> Bool? {
        guard isCurrent, let replica = replicas[partition] else { return false }
        // Only a recent election qualifies, because the expiration log may have dropped older expirations before the
        // application took them.
        return replica.machine.directlyFollows(predecessor, since: now - min(now, ExpirationLog.retention - 1))
    }

    @discardableResult
    func offload(_ work: @escaping (any PartitionReader) -> Void, then completion: @escaping () -> Void) -> () -> Void {
        if worker == nil, !hasEnded, let mailbox { startWorker(mailbox) }
        guard let worker else {
            // Only a simulation has no mailbox, and runs the work inline. A server whose worker thread failed to start
            // skips the work, which would block the event loop.
            if mailbox == nil { work(self) }
            completion()
            return {}
        }
        return worker.run(work, then: completion)
    }

    private func startWorker(_ mailbox: @escaping ApplicationWorker.Mailbox) {
        do {
            worker = try makeWorker(partition, context.clock, mailbox)
        } catch {
            guard !exchange(&isWorkerFailureLogged, with: true) else { return }
            context.logger.error(
                "failed to start a worker thread: long Redis commands are rejected; raise the limit on threads or memory",
                metadata: ["error": "\(error)"])
        }
    }

    // MARK: PartitionReader

    var monotonicMilliseconds: UInt64 { context.clock.monotonicMilliseconds() }

    func read(_ keys: [Key]) -> [Record?] { reads.readBlocking(partition, keys) }

    func keys(prefix: [UInt8], after: Key?, limit: Int, liveAt wallTime: UInt64) -> (keys: [Key], resumeAfter: Key?)? {
        reads.listBlocking(partition, ListRequest(keysWith: prefix, after: after, limit: limit), liveAt: wallTime)
    }
}

extension ListRequest {
    init(keysWith prefix: [UInt8], after: Key?, limit: Int) {
        self.init(prefix: prefix, after: after, limit: min(max(limit, 1), 1_000), values: false, localOnly: true)
    }
}
