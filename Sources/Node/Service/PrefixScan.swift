internal import KVNode
internal import KVOperations
package import KVProtocols

/// The result of one request that counts or deletes the keys with a prefix.
package struct PrefixProgress: Hashable, Sendable {
    package var count = 0
    /// All keys up to this one are done; `nil` if none are.
    package var after: Key?
    package var isComplete = false
}

/// Counts or deletes the keys with a prefix, page by page, for a fraction of the request's timeout.
struct PrefixScan: Sendable {
    private static let concurrency = 256
    private static let retryInterval = Duration.milliseconds(50)

    private let node: any NodeService
    private let prefix: [UInt8]
    /// No page starts after this time. It is early because clients give up on a read long before its timeout.
    private let lastPage: ContinuousClock.Instant
    /// No delete starts after this time, because one that is cut short has an unknown outcome.
    private let lastDelete: ContinuousClock.Instant
    private let deadline: ContinuousClock.Instant

    /// - Parameter timeout: in milliseconds.
    init(node: any NodeService, prefix: [UInt8], timeout: Int) {
        let (now, limit) = (ContinuousClock.now, Duration.milliseconds(timeout))
        (self.node, self.prefix) = (node, prefix)
        lastPage = now + limit / 5
        lastDelete = now + limit / 2
        deadline = now + limit
    }

    /// - Returns: also the failure, if a delete has an unknown outcome or a refusal prevented all progress. A refusal
    ///   after some progress is left for the next request, so that an error never hides completed deletes.
    func run(after start: Key?, deletes: Bool) async throws(ServiceError) -> (PrefixProgress, failure: Outcome?) {
        var progress = PrefixProgress(after: start)
        repeat {
            let page = await node.list(
                ListRequest(
                    prefix: prefix, after: progress.after, limit: ServiceLimits.pageSizes.upperBound, values: false,
                    localOnly: false))
            guard page.incomplete.isEmpty else {
                if progress.after != start { break }
                throw ServiceError(
                    .noPartition,
                    "cannot find all keys with the prefix (unavailable partitions: \(page.incomplete.count)); "
                        + "`kv status` shows the cause")
            }
            if !deletes {
                progress.count += page.entries.count
            } else if let failure = await delete(page.entries, &progress) {
                if case .refused = failure, progress != PrefixProgress(after: start) { break }
                return (progress, failure)
            }
            (progress.after, progress.isComplete) = (page.reach, page.reach == nil)
        } while !progress.isComplete && ContinuousClock.now < lastPage && !Task.isCancelled
        return (progress, nil)
    }

    /// Advances the position up to the first key that may remain, and returns the most serious failure.
    private func delete(_ entries: [ListReply.Entry], _ progress: inout PrefixProgress) async -> Outcome? {
        let outcomes = await withTaskGroup(of: (Int, Outcome).self) { group in
            var outcomes = [Outcome](repeating: .refused(.timeout), count: entries.count)
            for (index, entry) in entries.enumerated() {
                if index >= Self.concurrency, let (done, outcome) = await group.next() { outcomes[done] = outcome }
                guard ContinuousClock.now < lastDelete else { break }
                group.addTask { (index, await delete(entry)) }
            }
            for await (done, outcome) in group { outcomes[done] = outcome }
            return outcomes
        }
        var failure: Outcome?
        for (entry, outcome) in zip(entries, outcomes) {
            switch outcome {
            case .written: progress.count += 1
            case .conditionFailed(current: nil), .absent: break
            case .refused: failure = failure ?? outcome
            default: failure = outcome
            }
            if failure == nil { progress.after = entry.key }
        }
        return failure
    }

    /// The condition keeps a key that another client has deleted out of the count. It names the listed version first,
    /// so that a delete that takes effect late cannot remove a newer value.
    private func delete(_ entry: ListReply.Entry) async -> Outcome {
        var condition = Condition.version([entry.record.version])
        while true {
            let timeout = Int((deadline - .now) / .milliseconds(1))
            guard timeout > 0 else { return .refused(.timeout) }
            let outcome = await node.execute(.delete(entry.key, condition), timeoutMilliseconds: timeout).outcome
            switch outcome {
            case .conditionFailed(current: _?) where condition != .present:
                condition = .present
            // A full disk or write buffer accepts more deletes after its next flush.
            case .refused where ContinuousClock.now + Self.retryInterval < lastDelete:
                do { try await Task.sleep(for: Self.retryInterval) } catch { return outcome }
            default:
                return outcome
            }
        }
    }
}
