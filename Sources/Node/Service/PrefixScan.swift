internal import KVLimits
internal import KVNode
internal import KVOperations
package import KVProtocols

/// The pass that a prefix delete is in. On full disks, a partition may be impossible to list until keys are deleted, so
/// the delete then makes two passes. A page is *incomplete* if it lacks the keys of a partition that could not be
/// listed.
package enum PrefixPass: UInt8, Sendable {
    /// The normal, single pass: no page has been incomplete so far.
    case single = 0
    /// The first of two passes, which deletes the keys that can be listed, to free space.
    case freeingSpace = 1
    /// The second of two passes, which restarts before the first incomplete page, and requires complete pages.
    case final = 2
}

/// The result of one request that counts or deletes the keys with a prefix.
package struct PrefixProgress: Hashable, Sendable {
    package var count = 0
    /// The key up to which all keys have been processed; `nil` if none have.
    package var after: Key?
    package var pass = PrefixPass.single
    /// Set by a count that proceeds partition by partition. All partitions with lower indexes have been counted, and
    /// `after` applies only to this one.
    package var partition: Int?
    package var isComplete = false

    /// Creates the position at which a request starts.
    package init(after: Key? = nil, pass: PrefixPass = .single, partition: Int? = nil) {
        self.after = after
        self.pass = pass
        self.partition = partition
    }
}

/// Counts or deletes the keys with a prefix, page by page, for a fraction of the request's timeout.
struct PrefixScan: Sendable {

    /// The approximate limit on deletes in flight, for all scans together. A scan computes its share once per page.
    private static let concurrency = 256
    /// The same limit while the node serves other clients.
    private static let yieldingConcurrency: Int = 32
    /// A partition replicates and syncs its deletes together, so it should get many of them at a time.
    private static let pagesPerDelete: Int = 4
    /// The number of large partitions that a count reads at a time.
    private static let concurrentCounts: Int = 4
    private static let retryInterval = Duration.milliseconds(50)

    private let node: any NodeService
    private let prefix: [UInt8]
    private let range: KeyRange
    /// The queue that admits all prefix scans. The running scans divide `concurrency` among themselves, so that
    /// together they leave most of the `max_inflight` limit to other clients.
    private let scanQueue: ReadQueue
    private let otherClients: InteractiveLoad
    /// The time after which no further page is requested. It is well before `deadline`, because clients stop waiting
    /// for a read long before the timeout that they sent with it.
    private let pageCutoff: ContinuousClock.Instant
    /// The time after which no delete starts. It is before the deadline, because a delete that times out has an unknown
    /// outcome.
    private let deleteCutoff: ContinuousClock.Instant
    private let deadline: ContinuousClock.Instant

    /// Creates a scan whose timeout starts now.
    /// - Parameter timeout: in milliseconds.
    init(
        node: any NodeService, prefix: [UInt8], range: KeyRange, timeout: Int, admittedBy scanQueue: ReadQueue,
        yieldingTo otherClients: InteractiveLoad
    ) {
        let (now, limit) = (ContinuousClock.now, Duration.milliseconds(timeout))
        self.node = node
        self.prefix = prefix
        self.scanQueue = scanQueue
        self.otherClients = otherClients
        self.range = range
        pageCutoff = now + limit / 5
        deleteCutoff = now + limit / 2
        deadline = now + limit
    }

    /// Counts or deletes the keys after `start`.
    /// - Returns: the progress, and the failure if a delete has an unknown outcome or a rejection prevented all
    ///   progress. A rejection after some progress is not reported, so that an error never hides completed deletes; the
    ///   next request retries from there.
    func run(from start: PrefixProgress, deletes: Bool) async throws(ServiceError) -> (
        PrefixProgress, failure: Outcome?
    ) {
        let isFresh: Bool = start == PrefixProgress()
        if !deletes, isFresh || start.partition != nil, let counter = node as? any KeyCounter {
            return (try await count(from: start, at: counter), nil)
        }
        guard start.partition == nil else {
            throw ServiceError(.badParameter, "the cursor belongs to a count; start the delete without a cursor")
        }
        return try await runPasses(from: start, deletes: deletes)
    }

    /// Has the leaders count, so that no keys pass between nodes. Their counts can only be added if each of them
    /// reaches the end of its partitions. So small partitions are counted many at a time, and large ones page by page.
    private func count(from start: PrefixProgress, at node: any KeyCounter) async throws(ServiceError) -> PrefixProgress
    {
        let all: Range<Int> = Slot.partitions(matching: prefix, of: node.partitionCount)
        var progress = PrefixProgress(after: start.after, partition: start.partition ?? all.lowerBound)
        guard let first = progress.partition, all.contains(first) else {
            throw ServiceError(.badParameter, "the cursor belongs to another count; start again without a cursor")
        }
        var (span, width, hasAdvanced): (Int, Int, Bool) = (start.partition == nil ? all.count : 1, 1, false)
        while let next = progress.partition, !hasAdvanced || hasTimeForPage {
            let ranges: [Range<Int>] = stride(from: next, to: all.upperBound, by: span).prefix(width).map {
                ($0..<$0 + span).clamped(to: all)
            }
            let isFromStart: Bool = progress.after == nil
            width = 1
            for (partitions, tally) in zip(ranges, await count(ranges, after: progress.after, of: all, at: node)) {
                (progress.count, progress.after) = (progress.count + tally.count, tally.after)
                hasAdvanced = hasAdvanced || tally.hasAdvanced
                if let page = tally.incompletePage {
                    guard hasAdvanced else { throw Self.unavailableError(page) }
                    return progress
                }
                guard tally.isComplete else {
                    (span, width) = (max(1, partitions.count / 8), 1)
                    break
                }
                progress.partition = partitions.upperBound < all.upperBound ? partitions.upperBound : nil
                let isSmall: Bool = isFromStart && tally.count < ServiceLimits.pageSizeRange.upperBound
                // The counts that follow an unfinished one are wasted, so a whole partition must fit into a request.
                (span, width) = isSmall ? (2 * partitions.count, 1) : (span, isFromStart ? Self.concurrentCounts : 1)
            }
        }
        progress.isComplete = progress.partition == nil
        return progress
    }

    private struct Tally: Sendable {
        var count: Int = 0
        var after: Key?
        var hasAdvanced: Bool = false
        var isComplete: Bool = false
        var incompletePage: ListReply?
    }

    private var hasTimeForPage: Bool { ContinuousClock.now < pageCutoff && !Task.isCancelled }

    /// Counts the ranges concurrently. `after` applies to the first one.
    private func count(_ ranges: [Range<Int>], after: Key?, of all: Range<Int>, at node: any KeyCounter) async
        -> [Tally]
    {
        guard let partitions = ranges.first else { return [] }
        async let rest: [Tally] = count(Array(ranges.dropFirst()), after: nil, of: all, at: node)
        var tally = Tally(after: after)
        repeat {
            var request = ListRequest(prefix: prefix, after: tally.after, limit: 1, values: false, localOnly: false)
            (request.trimming.countsOnly, request.partitionRange) = (true, partitions)
            request.needsOneMoment = partitions == all && tally.after == nil
            let page: ListReply = await range.page(for: request, from: node)
            if !page.incomplete.isEmpty { tally.incompletePage = page }
            guard page.incomplete.isEmpty, page.resumeAfter == nil || partitions.count == 1 else { break }
            tally = Tally(
                count: tally.count + page.keyCount, after: page.resumeAfter, hasAdvanced: true,
                isComplete: page.resumeAfter == nil)
        } while !tally.isComplete && hasTimeForPage
        return [tally] + (await rest)
    }

    private func runPasses(
        from start: PrefixProgress, deletes: Bool
    ) async throws(ServiceError) -> (PrefixProgress, failure: Outcome?) {
        var progress = start
        var beforeFirstIncompletePage: Key?
        var hasAdvanced: Bool { progress.count > 0 || progress.after != start.after }
        repeat {
            var request = ListRequest(
                prefix: prefix, after: progress.after, limit: ServiceLimits.pageSizeRange.upperBound, values: false,
                localOnly: false)
            request.needsOneMoment = false
            request.acceptsUncommitted = deletes && progress.pass != .final
            var page: ListReply = await range.page(for: request, from: node)
            if deletes, progress.pass == .single, page.incomplete.isEmpty { await extend(&page, of: request) }
            if !page.incomplete.isEmpty {
                guard request.acceptsUncommitted, page.isBlockedBySpace else {
                    if hasAdvanced { break }
                    throw Self.unavailableError(page)
                }
                if progress.pass == .single { beforeFirstIncompletePage = progress.after }
                progress.pass = .freeingSpace
            }
            let countBefore = progress.count
            if !deletes {
                progress.count += page.entries.count
            } else if let failure = await delete(page.entries, &progress) {
                guard case .rejected = failure, hasAdvanced else { return (progress, failure) }
                // In the first of two passes, continue with the next page if any delete of this page succeeded. Keys
                // whose deletes are waiting for space must not block the deletes that free space.
                guard progress.pass == .freeingSpace, progress.count > countBefore else { break }
            }
            progress.after = page.resumeAfter
            guard page.resumeAfter == nil else { continue }
            if progress.pass == .freeingSpace {
                (progress.pass, progress.after) = (.final, beforeFirstIncompletePage)
            } else {
                progress.isComplete = true
            }
        } while !progress.isComplete && hasTimeForPage
        return (progress, nil)
    }

    /// Appends the following pages, as far as they are complete.
    private func extend(_ page: inout ListReply, of request: ListRequest) async {
        var request: ListRequest = request
        for _ in 1..<Self.pagesPerDelete {
            guard let after = page.resumeAfter, ContinuousClock.now < pageCutoff else { return }
            request.after = after
            let next: ListReply = await range.page(for: request, from: node)
            guard next.incomplete.isEmpty else { return }
            page.entries += next.entries
            page.resumeAfter = next.resumeAfter
        }
    }

    private static func unavailableError(_ page: ListReply) -> ServiceError {
        let advice =
            page.isBlockedBySpace
            ? "earlier writes may be waiting for space on full disks. Delete more keys or free disk space, then retry"
            : "`kv status` shows the cause"
        return ServiceError(
            .noPartition,
            "cannot find all keys with the prefix (unavailable partitions: \(page.incomplete.count)); \(advice)")
    }

    /// Deletes the entries, advances `progress.after` over those before the first failed delete, and returns the most
    /// serious failure.
    private func delete(_ entries: [ListReply.Entry], _ progress: inout PrefixProgress) async -> Outcome? {
        let limit: Int = otherClients.isBusy ? Self.yieldingConcurrency : Self.concurrency
        let concurrency = max(1, limit / max(1, scanQueue.runningCount))
        var failure: Outcome?
        for delete in await delete(entries, concurrency: concurrency) {
            if delete.hasDeletedKey { progress.count += 1 }
            switch delete.failure {
            case nil, .rejected: failure = failure ?? delete.failure
            default: failure = delete.failure
            }
            if failure == nil { progress.after = delete.key }
        }
        return failure
    }

    private func delete(_ entries: [ListReply.Entry], concurrency: Int) async -> [ListedDelete] {
        var deletes: [ListedDelete] = entries.map { ListedDelete($0.key, version: $0.record.version) }
        // Partitions are ranges of slots, so this order puts each partition's deletes together.
        let slots: [UInt16] = entries.map { Slot(of: $0.key).rawValue }
        var pending: [Int] = entries.indices.sorted { slots[$0] < slots[$1] }
        while !pending.isEmpty {
            var (next, postponed): ([Int], [Int]) = ([], [])
            for case (let position, let result?) in await run(pending.map { deletes[$0].operation }, concurrency) {
                switch deletes[pending[position]].record(result.outcome) {
                case .never: break
                case .immediately: next.append(pending[position])
                case .afterPause: postponed.append(pending[position])
                }
            }
            pending = next
            guard !postponed.isEmpty, ContinuousClock.now + Self.retryInterval < deleteCutoff else { continue }
            do { try await Task.sleep(for: Self.retryInterval) } catch { break }
            pending += postponed
        }
        return deletes
    }

    private func run(_ deletes: [Operation], _ concurrency: Int) async -> [BatchRun.Result] {
        let batch = BatchRun(
            deletes, on: node, isOrdered: false, window: concurrency,
            deadline: BatchDeadline(end: deadline, startCutoff: deleteCutoff), lease: nil, onResult: { _ in })
        return await withCheckedContinuation { continuation in
            batch.takeResults { results, _ in continuation.resume(returning: results) }
        }
    }
}
