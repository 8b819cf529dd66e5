internal import FoundationEssentials

/// Waits in a lock's queue. A waiter watches only its predecessor, so a release wakes a single waiter.
struct LockWaiter {
    private static let pollInterval = Duration.milliseconds(250)

    private var claim: LockClaim
    private let deadline: ContinuousClock.Instant?
    private let timeout: Duration
    private let onQueued: @Sendable () -> Void
    private var nextQueueRefreshAt = ContinuousClock.now
    private var mayHaveWritten = false

    /// Creates a waiter.
    /// - Parameters:
    ///   - wait: the maximum wait for the lock; `nil` waits indefinitely.
    ///   - timeout: how long failed requests are retried. This limit is ignored while the waiter is in the queue and
    ///     `wait` has not yet elapsed.
    init(_ claim: LockClaim, wait: Duration?, timeout: Duration, onQueued: @escaping @Sendable () -> Void) {
        self.claim = claim
        self.timeout = timeout
        self.onQueued = onQueued
        deadline = wait.map { .now + $0 }
    }

    mutating func acquire() async throws(StoreError) -> HeldLock {
        var lastProgressAt = ContinuousClock.now
        while true {
            let isLastAttempt = deadline.map { ContinuousClock.now >= $0 } ?? false
            do throws(StoreError) {
                if let lease = try await acquireOrWait(isLastAttempt: isLastAttempt) {
                    return HeldLock(claim, lease, timeout: timeout)
                }
                lastProgressAt = .now
            } catch {
                if error.mayHaveHappened { mayHaveWritten = true }
                // A queued waiter keeps waiting through outages. Otherwise retries are limited, so that a wrong server
                // address is reported.
                let hasTime = (claim.isQueued && !isLastAttempt) || ContinuousClock.now < lastProgressAt + timeout
                guard error.isRetryableOrUnknown, hasTime else {
                    // Release whatever was written. If the release fails too, the keys expire, and the first error is
                    // still the one to report.
                    if mayHaveWritten { _ = await Task { [claim] in await claim.release(retryingFor: .zero) }.value }
                    throw error
                }
                await LockClaim.sleepUnlessCancelled(until: .now + LockClaim.retryInterval)
            }
        }
    }

    private mutating func acquireOrWait(isLastAttempt: Bool) async throws(StoreError) -> LockClaim.Lease? {
        guard !Task.isCancelled else {
            throw StoreError(.notApplied, "cancelled while waiting for the lock", code: StoreError.cancelledCode)
        }
        switch try await claim.tryAcquire(skippingQueue: isLastAttempt) {
        case .acquired(let lease):
            mayHaveWritten = true
            guard ContinuousClock.now < lease.sentAt + claim.ttl / 2 else {
                throw StoreError(.unavailable, "acquiring the lock took more than half of its TTL; use a longer TTL")
            }
            return lease
        case .busy(let holder, _) where isLastAttempt:
            let owner = String(decoding: holder?.value.prefix(300) ?? [], as: UTF8.self)
            throw StoreError(
                .conflict, "the lock \(claim.name) is held by \(owner)", code: "lock_held", version: holder?.version)
        case .busy(let holder, let entryAhead):
            try await joinOrRefreshQueue(behind: entryAhead)
            var wakeAt = min(nextQueueRefreshAt, deadline ?? nextQueueRefreshAt)
            if let expiresAt = (entryAhead ?? holder)?.expiresAt {
                // Wake up at the expiry time, because expiry events can be late after a failover. The minimum delay
                // limits polling if the local clock is ahead.
                let remaining = Duration.seconds(Double(expiresAt) / 1_000 - Date().timeIntervalSince1970)
                wakeAt = min(wakeAt, .now + max(Self.pollInterval, remaining))
            }
            await awaitRemoval(of: claim.predecessorKey ?? claim.name, until: wakeAt)
            return nil
        }
    }

    private mutating func joinOrRefreshQueue(behind entryAhead: Entry?) async throws(StoreError) {
        mayHaveWritten = true
        if claim.isQueued {
            if entryAhead == nil { claim.predecessorKey = nil }
            guard ContinuousClock.now >= nextQueueRefreshAt else { return }
            try await claim.refreshQueueEntry()
        } else {
            try await claim.joinQueue()
            onQueued()
        }
        nextQueueRefreshAt = .now + claim.queueEntryTTL / 3
    }

    private func awaitRemoval(of key: String, until wakeAt: ContinuousClock.Instant) async {
        let store = claim.store
        await withTaskGroup(of: Void.self) { group in
            group.addTask { _ = await LockClaim.sleepUnlessCancelled(until: wakeAt) }
            group.addTask {
                do throws(StoreError) { try await LockWaiter.watchUntilRemoved(key, store) } catch {
                    // A proxy may not support watches, so poll. The next attempt reports any wider problem.
                    await LockClaim.sleepUnlessCancelled(until: .now + LockWaiter.pollInterval)
                }
            }
            await group.next()
            group.cancelAll()
        }
    }

    private static func watchUntilRemoved(_ key: String, _ store: StoreClient) async throws(StoreError) {
        var events = store.watch(key: key, values: false).makeAsyncIterator()
        while let item = try await events.nextItem() {
            switch item {
            case .reset: if try await store.get(key) == nil { return }
            case .change(.delete, _, _), .change(.expire, _, _): return
            default: break
            }
        }
    }
}
