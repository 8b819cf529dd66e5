import KVOperations

/// A listener's batch that is waiting or running at the executor.
struct PendingBatch {
    /// The batch's reply callback. It is a class, so that a resent batch can take over the reply of a running attempt.
    final class Reply {
        fileprivate var send: (ApplicationReply) -> Void

        init(_ send: @escaping (ApplicationReply) -> Void) { self.send = send }

        func callAsFunction(_ reply: ApplicationReply) { send(reply) }
    }

    /// The ID of the listener that sent the batch.
    let listenerID: UInt64
    let batch: Batch
    let reply: Reply
    var conflicts = Conflicts()
    /// Whether the batch was selected for a group commit, which reached its limit before the batch could start.
    var isPostponed = false
    private var fullDiskRejections = 0

    var isRead: Bool { batch.mode == .reads }
    /// Whether the batch runs in full-disk mode. In that mode, requests that add data get an error, so that the writes
    /// of the remaining requests can still be accepted.
    var isForFullDisk: Bool {
        batch.mode == .deletes || batch.mode.alwaysWritesDeduplicationRecord && fullDiskRejections > 0
    }
    /// Whether only plain deletes may run, so that the batch's pops and trims get the full-disk error too.
    var allowsOnlyPlainDeletes: Bool { batch.mode == .deletes && fullDiskRejections > 0 }

    init(listenerID: UInt64, batch: Batch, reply: Reply) {
        self.listenerID = listenerID
        self.batch = batch
        self.reply = reply
    }

    /// Records a rejection by a full disk, and returns whether to run the batch again with fewer writes. A resent batch
    /// runs again so that it can write its deduplication record. Without that record, its listener would have to keep
    /// waiting, which would also block the deletes queued behind the batch.
    /// - Parameter hasRemovals: whether the rejected group commit had removals, such as pops and trims, which store
    ///   records although they remove data.
    mutating func recordFullDisk(hasRemovals: Bool) -> Bool {
        fullDiskRejections += 1
        return batch.mode == .deletes
            ? hasRemovals : batch.mode.alwaysWritesDeduplicationRecord && fullDiskRejections == 1
    }

    /// Whether both batches come from the same lane of the same listener. A listener has one lane for reads and one for
    /// writes, and waits for at most one batch in each.
    func sharesLane(with other: PendingBatch) -> Bool { listenerID == other.listenerID && isRead == other.isRead }

    /// If `resent` is another attempt of this read batch, redirects this attempt's result to it, and returns true.
    func mergeResend(_ resent: PendingBatch) -> Bool {
        guard isRead, sharesLane(with: resent), batch.number == resent.batch.number else { return false }
        exchange(&reply.send, with: resent.reply.send)(.rejected(.timeout))
        return true
    }
}

/// The batches that wait at an executor, and the order in which they run. Times are in milliseconds.
struct BatchQueue {
    /// Reads that take at least this long are slow. Slow reads are followed by a period in which only writes run.
    private static let slowReadMilliseconds: UInt64 = 200
    private static let maximumReadPause: UInt64 = 500

    private var batches: [PendingBatch] = []
    private var readsPausedUntil: UInt64 = 0

    /// Queues a batch. It replaces the listener's previous batch of the same lane, which bounds the queue.
    mutating func add(_ pending: PendingBatch) {
        if let index = batches.firstIndex(where: pending.sharesLane) {
            if batches[index].mergeResend(pending) { return }
            batches.remove(at: index).reply(.rejected(.timeout))
        }
        batches.append(pending)
    }

    /// Requeues batches that have to run again.
    /// - Parameter afterConflict: puts them last, so that they delay other batches less.
    mutating func requeue(_ retries: [PendingBatch], afterConflict: Bool = false) {
        let end = batches.count
        for pending in retries.reversed() {
            let isStale =
                pending.isRead
                && batches.contains { pending.sharesLane(with: $0) && $0.batch.number > pending.batch.number }
            if isStale {
                pending.reply(.rejected(.timeout))
            } else {
                batches.insert(pending, at: afterConflict ? end : 0)
            }
        }
    }

    mutating func removeAll() -> [PendingBatch] { exchange(&batches, with: []) }

    /// Records how long a group commit of reads took, and pauses reads if it was slow and a write has waited for it.
    /// More writes are then queued behind that write at its listener, and a second slow read would make them time out.
    mutating func recordReads(elapsed duration: UInt64, now: UInt64) {
        guard duration >= Self.slowReadMilliseconds, batches.contains(where: { !$0.isRead }) else { return }
        readsPausedUntil = now + min(duration / 2, Self.maximumReadPause)
    }

    /// Removes and returns the batches of the next group commit, reads first. The result is empty if no batch may run
    /// now.
    mutating func take(now: UInt64) -> [PendingBatch] {
        let mayRead = now >= readsPausedUntil
        let isReady: (PendingBatch) -> Bool = { mayRead || !$0.isRead }
        guard let first = batches.firstIndex(where: isReady) else { return [] }
        // Postponed batches take precedence. Otherwise a steady supply of reads, which run first, would keep a
        // postponed write waiting forever.
        let hasPostponed = batches.contains { $0.isPostponed && isReady($0) }
        // A batch runs alone after a conflict, because it may be the cause.
        if !hasPostponed, batches[first].conflicts.count > 0 { return [batches.remove(at: first)] }
        let isEligible: (PendingBatch) -> Bool = {
            isReady($0) && $0.isPostponed == hasPostponed && $0.conflicts.count == 0
        }
        // On a full disk, a transaction succeeds only if all of its batches run in full-disk mode, so do not mix those
        // batches with other writes.
        let isFullDiskGroup = batches.first { !$0.isRead && isEligible($0) }?.isForFullDisk == true
        let isTaken: (PendingBatch) -> Bool = { isEligible($0) && ($0.isRead || $0.isForFullDisk == isFullDiskGroup) }
        let taken = batches.filter(isTaken)
        batches.removeAll(where: isTaken)
        return taken.filter(\.isRead) + taken.filter { !$0.isRead }
    }
}
