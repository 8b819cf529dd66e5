internal import KVProtocols

/// A session's state machine, without I/O or a clock. It decides which requests to send, and which keys are lost.
///
/// A *step* is a put, renewal or delete of one key. The caller must pass every step that a `begin` method returns to
/// `finish`. Until then, a put or delete is *in flight*. Only an *idle* key, which has neither in flight, can begin
/// another step. Renewals hold up nothing, so a slow one can still succeed while it is repeated.
struct SessionLedger: Sendable {
    typealias Instant = ContinuousClock.Instant

    static let maximumKeys = 1_000
    static let maximumValueBytes = 64 << 10
    /// The maximum total size of the keys and values in one request. Even as base64, they fit the smallest body limit
    /// that a cluster can have.
    private static let maximumRequestBytes = 512 << 10

    private struct HeldKey {
        /// The server's token for the session's last write of the key. Renewals and deletes are conditional on it.
        var receipt: String
        /// The version that the next put expects to replace.
        var version: Version?
        /// When the key is considered lost: one TTL after the last confirmed write was sent.
        var deadline: Instant
        var renewAt: Instant
        /// Whether the next renewal repeats one that failed, is slow or had an outdated receipt.
        var isRenewalRetry = false
        /// The renewals with this receipt that may have been applied: how many, and when the first was sent.
        var openRenewals: (count: Int, since: Instant)?
        /// Whether the key is only kept to be deleted, at the application's request or after a put with an unknown
        /// outcome. The key is then neither renewed nor reported as lost.
        var isDeleteRequested = false
        var lastError: StoreError?

        mutating func closeRenewal() { openRenewals = openRenewals.flatMap { $0 > 1 ? ($0 - 1, $1) : nil } }
    }

    let ttl: Duration
    /// How long a renewal may take before it is repeated.
    let renewalTimeout: Duration
    /// Up to `maximumKeys` keys with a put that had an unknown outcome. Such a put can arrive after a delete.
    private(set) var strayPuts: [Key: StrayPuts] = [:]
    private var heldKeys: [Key: HeldKey] = [:]
    private(set) var inFlightKeys: Set<Key> = []
    /// The most recently lost keys, at most `maximumKeys` of them, oldest first.
    private(set) var lostKeys: [LostKey] = []
    private(set) var isClosed = false

    init(ttl: Duration, maximumRenewalTimeout: Duration = .seconds(5)) {
        self.ttl = ttl
        renewalTimeout = min(ttl / 4, maximumRenewalTimeout)
    }

    /// The earliest time at which a key is lost unless it is renewed.
    var deadline: Instant? { heldKeys.values.lazy.filter { !$0.isDeleteRequested }.map(\.deadline).min() }
    var nextRenewalAt: Instant? { renewableKeys.lazy.map(\.value.renewAt).min() }

    private var renewableKeys: [(key: Key, value: HeldKey)] {
        isClosed ? [] : heldKeys.filter { !$0.value.isDeleteRequested && !inFlightKeys.contains($0.key) }
    }

    func holds(_ key: Key) -> Bool { heldKeys[key]?.isDeleteRequested == false }
    /// Whether the session still has to delete the key: it is held, or has a step in flight.
    func needsDelete(_ key: Key) -> Bool { heldKeys[key] != nil || inFlightKeys.contains(key) }

    mutating func expireOverdueKeys(_ now: Instant) {
        for key in heldKeys.filter({ $0.value.deadline <= now }).keys.sorted() { markLost(key, .unconfirmed) }
    }

    /// Returns the puts of as many idle keys as fit in one request.
    /// - Parameter conflicts: the versions that earlier attempts of these puts have found.
    mutating func beginPuts(_ values: [Key: [UInt8]], conflicts: [Key: Version?] = [:], _ now: Instant)
        -> Result<[SessionStep], StoreError>
    {
        expireOverdueKeys(now)
        guard !isClosed else { return .failure(StoreError(.invalid, "the session has ended; start another one")) }
        guard inFlightKeys.union(heldKeys.keys).union(values.keys).count <= Self.maximumKeys else {
            return .failure(StoreError(.invalid, "a session holds at most 1000 keys; use another session for the rest"))
        }
        var steps: [SessionStep] = []
        var bytes = 0
        for (key, value) in values.sorted(by: { $0.key < $1.key }) where !inFlightKeys.contains(key) {
            bytes += key.bytes.count + value.count
            if bytes > Self.maximumRequestBytes { break }
            steps.append(
                SessionStep(key: key, action: .put(value, ifVersion: conflicts[key] ?? heldKeys[key]?.version)))
        }
        return .success(markInFlight(steps))
    }

    /// Returns the renewals to send now. If a regular renewal is due, it renews all idle keys, even those that are not
    /// due, so that they share one request from then on.
    mutating func beginRenewals(_ now: Instant) -> [SessionStep] {
        expireOverdueKeys(now)
        let idle = renewableKeys
        let due = idle.filter { $0.value.renewAt <= now }
        return (due.allSatisfy(\.value.isRenewalRetry) ? due : idle).sorted { $0.key < $1.key }.map { key, held in
            heldKeys[key]?.openRenewals = ((held.openRenewals?.count ?? 0) + 1, held.openRenewals?.since ?? now)
            heldKeys[key]?.isRenewalRetry = true
            heldKeys[key]?.renewAt = now + renewalTimeout
            return SessionStep(key: key, action: .renew(receipt: held.receipt))
        }
    }

    /// Returns the keys that a delayed put could create again after their deletion, and forgets them.
    /// - Parameter keys: the keys that were deleted; `nil` for all.
    mutating func takeKeysWithStrayPuts(among keys: Set<Key>?) -> [Key] {
        (keys ?? Set(strayPuts.keys)).filter { strayPuts.removeValue(forKey: $0)?.unresolvedCount ?? 0 > 0 }.sorted()
    }

    /// Records that the record of one of the key's stray puts was found and deleted.
    mutating func resolveStrayPut(of key: Key) { strayPuts[key]?.unresolvedCount -= 1 }

    /// Stops renewing the keys, and returns the deletes for the keys that have no request in flight.
    mutating func beginDeletes(_ keys: Set<Key>) -> [SessionStep] {
        for key in keys {
            heldKeys[key]?.isDeleteRequested = true
            if !isClosed { forgetLoss(of: key) }
        }
        return markInFlight(
            keys.subtracting(inFlightKeys).compactMap { key in
                heldKeys[key].map { SessionStep(key: key, action: .delete(receipt: $0.receipt)) }
            })
    }

    /// Stops further puts and renewals, and returns the keys to delete.
    mutating func close(_ now: Instant) -> Set<Key> {
        expireOverdueKeys(now)
        isClosed = true
        return inFlightKeys.union(heldKeys.keys).union(strayPuts.keys)
    }

    /// Records the result of each step.
    mutating func finish(_ steps: [SessionStep], _ results: [SessionStep.Result], sentAt: Instant, _ now: Instant) {
        // Expire keys first, so that a late response cannot hide that a key may have been absent.
        expireOverdueKeys(now)
        for (step, result) in zip(steps, results) {
            if !step.isRenewal { inFlightKeys.remove(step.key) }
            switch (step.action, result) {
            case (.put, .held(let receipt, let version)):
                heldKeys[step.key] = HeldKey(
                    receipt: receipt, version: version, deadline: sentAt + ttl, renewAt: sentAt + ttl / 3)
                forgetLoss(of: step.key)
                strayPuts[step.key]?.markReplaced()
            case (.put(let value, let version), .failed(let error)) where error.mayHaveHappened:
                strayPuts[step.key, default: StrayPuts(now)].add(
                    value, ifVersion: version, sentAt: sentAt, ttl: ttl, now)
                limitStrayPuts()
                heldKeys[step.key]?.lastError = error
                // If the put was not applied, the earlier record remains, and its receipt is needed to delete it.
                let earlier: HeldKey? = heldKeys[step.key]
                markLost(step.key, .unconfirmed)
                heldKeys[step.key] = earlier
                heldKeys[step.key]?.isDeleteRequested = true
            case (.put, _): break
            case (.renew(let receipt), _), (.delete(let receipt), _):
                finishRenewalOrDelete(step, receipt: receipt, result, sentAt: sentAt, now)
            }
        }
    }

    private mutating func finishRenewalOrDelete(
        _ step: SessionStep, receipt sentReceipt: String, _ result: SessionStep.Result, sentAt: Instant, _ now: Instant
    ) {
        guard var heldKey = heldKeys[step.key] else { return }
        if case .held = result { heldKey.deadline = max(heldKey.deadline, sentAt + ttl) }
        // If the receipt has changed, the result describes a record that the session itself has replaced since.
        guard sentReceipt == heldKey.receipt else { return heldKeys[step.key] = heldKey }
        switch result {
        case .failed(let error):
            if step.isRenewal, !error.mayHaveHappened { heldKey.closeRenewal() }
            heldKey.lastError = error
            heldKey.renewAt = min(heldKey.renewAt, now + min(ttl / 20, .seconds(1)))
        case .held(let receipt, let version):
            if receipt == heldKey.receipt { heldKey.closeRenewal() } else { heldKey.openRenewals = nil }
            (heldKey.receipt, heldKey.version, heldKey.lastError) = (receipt, version, nil)
            (heldKey.isRenewalRetry, heldKey.renewAt) = (false, heldKey.deadline - ttl + ttl / 3)
        case _ where inFlightKeys.contains(step.key):
            // The renewal may have found the effect of the session's own put or delete.
            heldKey.closeRenewal()
        case .outdated(let receipt):
            if step.isRenewal { heldKey.closeRenewal() }
            guard let applied = heldKey.openRenewals.take() else { return markLost(step.key, .replaced) }
            // This confirms one of the open renewals, even if each takes longer than its timeout.
            heldKey.deadline = max(heldKey.deadline, applied.since + ttl)
            (heldKey.receipt, heldKey.isRenewalRetry, heldKey.renewAt) = (receipt, true, now)
        case .replaced, .conflict: return markLost(step.key, .replaced)
        case .gone, .deleted: return markLost(step.key, .gone)
        }
        heldKeys[step.key] = heldKey
    }

    private mutating func limitStrayPuts() {
        guard strayPuts.count > Self.maximumKeys, let oldest = strayPuts.min(by: { $0.value.lastAt < $1.value.lastAt })
        else { return }
        strayPuts[oldest.key] = nil
    }

    private mutating func markInFlight(_ steps: [SessionStep]) -> [SessionStep] {
        inFlightKeys.formUnion(steps.map(\.key))
        return steps.sorted { $0.key < $1.key }
    }

    private mutating func markLost(_ key: Key, _ reason: LostKey.Reason) {
        guard let heldKey = heldKeys.removeValue(forKey: key), !heldKey.isDeleteRequested else { return }
        if lostKeys.count == Self.maximumKeys { lostKeys.removeFirst() }
        lostKeys.append(
            LostKey(key: key.description, reason: reason, cause: reason == .unconfirmed ? heldKey.lastError : nil))
    }

    private mutating func forgetLoss(of key: Key) {
        if let index = lostKeys.firstIndex(where: { $0.key.utf8.elementsEqual(key.bytes) }) {
            lostKeys.remove(at: index)
        }
    }
}
