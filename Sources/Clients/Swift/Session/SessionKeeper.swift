internal import KVProtocols

/// Does a session's I/O. It sends the puts, renewals and deletes that the state machine (`SessionLedger`) produces, and
/// records their results there. A successful put or renewal returns a *receipt*, which identifies the written record
/// and is needed to renew or delete the key.
struct SessionKeeper: Sendable {
    let ledger: Monitor<SessionLedger>
    private let connection: any StoreConnection
    private let ttl: Duration
    private let log: ClientLog

    init(_ store: StoreClient, ttl: Duration) {
        connection = store.connection
        log = store.log
        self.ttl = ttl
        ledger = Monitor(SessionLedger(ttl: ttl, maximumRenewalTimeout: store.timeout / 2))
    }

    /// The timeout of a renewal or delete. It is short enough that, if a node hangs, there is time to repeat the
    /// request on another node.
    private var requestTimeout: Duration { ledger.read(\.renewalTimeout) }

    /// Marks overdue keys as lost and then reads the ledger, so that detecting a loss never depends on a timer or a
    /// response.
    func readAfterExpiring<Value: Sendable>(_ read: (SessionLedger) -> Value) -> Value {
        ledger.update { ledger in
            ledger.expireOverdueKeys(.now)
            return read(ledger)
        }
    }

    /// Renews the keys until the session is closed. Requests may overlap, so that retrying one key does not delay the
    /// other keys.
    func renewUntilClosed() async {
        await withDiscardingTaskGroup { group in
            while !ledger.read(\.isClosed) {
                let (steps, next) = ledger.update { ($0.beginRenewals(.now), $0.nextRenewalAt) }
                if !steps.isEmpty { group.addTask { _ = await send(steps, within: requestTimeout) } }
                await ledger.wait(until: next) { $0.isClosed || $0.nextRenewalAt != next }
            }
            group.cancelAll()
        }
    }

    func put(_ values: [Key: [UInt8]]) async throws(StoreError) {
        var remaining = values
        var conflicts: [Key: Version?] = [:]
        var retryBudget = RetryBudget(within: connection.timeout)
        while !remaining.isEmpty {
            await waitForAnyIdleKey(Set(remaining.keys), until: retryBudget.deadline)
            if Task.isCancelled { throw .cancellation(isWrite: true, isSent: false) }
            let steps = try ledger.update { $0.beginPuts(remaining, conflicts: conflicts, .now) }.get()
            // The timeout is at most half the TTL. One slow partition delays the whole response, and the receipts in it
            // must arrive in time to renew the keys.
            let timeout = min(ttl / 2, retryBudget.attemptTimeout(isWrite: true, reservesFailoverTime: true))
            // A separate task shields the request from cancellation, which would lose the receipts that are needed to
            // delete the keys.
            let results = await Task { await send(steps, within: timeout) }.value
            var errors: [StoreError] = steps.isEmpty ? [Self.keyBusyError] : []
            for (step, result) in zip(steps, results) {
                switch result {
                case .failed(let error): errors.append(error)
                case .conflict(let version): conflicts[step.key] = .some(version)
                default: remaining[step.key] = nil
                }
            }
            guard
                let error = errors.first(where: \.mayHaveHappened) ?? errors.first(where: { !$0.isRetryable })
                    ?? errors.first
            else {
                if steps.contains(where: { remaining[$0.key] == nil }) { retryBudget.restartTimeout() }
                guard retryBudget.hasTime(after: .zero) else { throw Self.contentionError }
                continue
            }
            if error.mayHaveHappened { _ = await RetryBudget.sleepUnlessCancelled(StrayPuts.lateMargin * 2) }
            guard error.isRetryable, await retryBudget.backoff() || Task.isCancelled else { throw error }
        }
    }

    /// Deletes the keys. Unknown outcomes are retried too, because a delete is conditional on its receipt.
    /// - Returns: the error, if some keys could not be deleted and are left to expire.
    func delete(_ keys: Set<Key>) async -> StoreError? {
        var remaining = keys
        var retryBudget = RetryBudget(within: min(ttl, connection.timeout))
        var failure = Self.keyBusyError
        repeat {
            let steps = ledger.update { $0.beginDeletes(remaining) }
            var errors: [StoreError] = []
            for case .failed(let error) in await send(steps, within: min(requestTimeout, retryBudget.remaining)) {
                errors.append(error)
                if !failure.mayHaveHappened { failure = error }
            }
            remaining = ledger.read { remaining.filter($0.needsDelete) }
            if remaining.isEmpty { return await deleteStrayRecords(of: keys) }
            if !errors.isEmpty {
                guard errors.contains(where: { $0.isRetryable || $0.kind == .outcomeUnknown }),
                    await retryBudget.backoff()
                else { break }
            }
            await waitForAnyIdleKey(remaining, until: retryBudget.deadline)
        } while !Task.isCancelled && ContinuousClock.now < retryBudget.deadline
        return Task.isCancelled ? .cancellation(isWrite: true, isSent: failure.mayHaveHappened) : failure
    }

    /// Deletes what puts with an unknown outcome have written. Stops at the first error, and returns it.
    private func deleteStrayRecords(of keys: Set<Key>) async -> StoreError? {
        let connection: any StoreConnection = connection.with(timeout: min(ttl, connection.timeout))
        for key in keys.sorted() {
            guard let puts = ledger.read({ $0.strayPuts[key] }), puts.mayBeStored(ttl: ttl, .now) else { continue }
            do throws(StoreError) {
                guard try await puts.deleteRecord(of: key, ttl: ttl, through: connection) else { continue }
                ledger.update { $0.resolveStrayPut(of: key) }
            } catch {
                return error
            }
        }
        return nil
    }

    /// Logs the keys that may exist again after their deletion.
    /// - Parameter keys: the keys that were deleted; `nil` for all.
    func reportStrayPuts(among keys: Set<Key>?) {
        let found: [Key] = ledger.update { $0.takeKeysWithStrayPuts(among: keys) }
        guard let first = found.first else { return }
        let others: String = found.count > 1 ? " and \(found.count - 1) more" : ""
        log.warn(
            "the session's key \"\(first)\"\(others) may still appear for one TTL, because a put had an unknown outcome"
        )
    }

    private static let contentionError = StoreError(
        .notApplied, "another writer keeps changing the key; give each session its own keys", code: "timeout")
    private static let keyBusyError = StoreError(
        .notApplied, "an earlier request for the key is still in flight; retry later")

    /// Waits until one of the keys has no request in flight, or until `deadline`.
    private func waitForAnyIdleKey(_ keys: Set<Key>, until deadline: ContinuousClock.Instant) async {
        await ledger.wait(until: deadline) { !keys.isSubset(of: $0.inFlightKeys) }
    }

    private func send(_ steps: [SessionStep], within timeout: Duration) async -> [SessionStep.Result] {
        guard !steps.isEmpty else { return [] }
        let sentAt = ContinuousClock.now
        let results: [SessionStep.Result]
        do { results = try await connection.sendSessionSteps(steps, ttl: ttl, within: timeout) } catch {
            results = steps.map { _ in .failed(error) }
        }
        ledger.update { $0.finish(steps, results, sentAt: sentAt, .now) }
        return results
    }
}
