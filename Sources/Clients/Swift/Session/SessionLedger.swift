internal import KVProtocols

/// A session's state machine, without I/O or a clock. It decides which requests to send, and which keys are lost.
///
/// A *step* is a put, renewal or delete of one key. Every step that `beginPuts`, `beginRenewals` or `beginDeletes`
/// returns is in flight until the caller passes it to `finish`, which the caller must do. An *idle* key has no step in
/// flight, and only an idle key can begin another step.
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
        /// When the key is considered lost: one TTL after the last confirmed write was sent.
        var deadline: Instant
        var renewAt: Instant
        /// Whether the next renewal repeats one that failed or had an outdated receipt.
        var isRenewalRetry = false
        /// Whether a renewal with this receipt has an unknown outcome.
        var hasUnknownRenewalOutcome = false
        /// Whether the application has requested the key's deletion. The key is then neither renewed nor reported as
        /// lost.
        var isDeleteRequested = false
        var lastError: StoreError?
    }

    let ttl: Duration
    private var heldKeys: [Key: HeldKey] = [:]
    private(set) var inFlightKeys: Set<Key> = []
    /// The most recently lost keys, at most `maximumKeys` of them, oldest first.
    private(set) var lostKeys: [LostKey] = []
    private(set) var isClosed = false

    init(ttl: Duration) { self.ttl = ttl }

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
    mutating func beginPuts(_ values: [Key: [UInt8]], _ now: Instant) -> Result<[SessionStep], StoreError> {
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
            steps.append(SessionStep(key: key, action: .put(value)))
        }
        return .success(markInFlight(steps))
    }

    /// Returns the renewals to send now. If only retries of earlier renewals are due, it returns all idle keys'
    /// retries. If a regular renewal is due, it renews all idle keys, even those that are not due, so that they share
    /// one request from then on.
    mutating func beginRenewals(_ now: Instant) -> [SessionStep] {
        expireOverdueKeys(now)
        let idle = renewableKeys
        let due = idle.filter { $0.value.renewAt <= now }
        guard !due.isEmpty else { return [] }
        let keysToRenew = due.allSatisfy(\.value.isRenewalRetry) ? idle.filter(\.value.isRenewalRetry) : idle
        return markInFlight(keysToRenew.map { SessionStep(key: $0.key, action: .renew(receipt: $0.value.receipt)) })
    }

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
        return inFlightKeys.union(heldKeys.keys)
    }

    /// Records the result of each step, which makes its key idle again.
    mutating func finish(_ steps: [SessionStep], _ results: [SessionStep.Result], sentAt: Instant, _ now: Instant) {
        // Expire keys first, so that a late response cannot hide that a key may have been absent.
        expireOverdueKeys(now)
        for (step, result) in zip(steps, results) {
            inFlightKeys.remove(step.key)
            switch (step.action, result) {
            case (.put, .held(let receipt)):
                heldKeys[step.key] = makeConfirmedKey(receipt, sentAt)
                forgetLoss(of: step.key)
            case (.put, .failed(let error)) where error.mayHaveHappened:
                heldKeys[step.key]?.lastError = error
                markLost(step.key, .unconfirmed)
            case (.put, _): break
            default: finishRenewalOrDelete(step, result, sentAt: sentAt, now)
            }
        }
    }

    private mutating func finishRenewalOrDelete(
        _ step: SessionStep, _ result: SessionStep.Result, sentAt: Instant, _ now: Instant
    ) {
        guard var heldKey = heldKeys[step.key] else { return }
        switch result {
        case .held(let receipt):
            let before = heldKey
            heldKey = makeConfirmedKey(receipt, sentAt)
            heldKey.isDeleteRequested = before.isDeleteRequested
            heldKey.hasUnknownRenewalOutcome = before.hasUnknownRenewalOutcome && receipt == before.receipt
        case .outdated(let receipt) where heldKey.hasUnknownRenewalOutcome:
            heldKey.receipt = receipt
            heldKey.hasUnknownRenewalOutcome = false
            heldKey.isRenewalRetry = true
            heldKey.renewAt = now
        case .outdated, .replaced: return markLost(step.key, .replaced)
        case .gone, .deleted: return markLost(step.key, .gone)
        case .failed(let error):
            if case .renew = step.action, error.mayHaveHappened { heldKey.hasUnknownRenewalOutcome = true }
            heldKey.lastError = error
            heldKey.isRenewalRetry = true
            heldKey.renewAt = now + min(ttl / 20, .seconds(1))
        }
        heldKeys[step.key] = heldKey
    }

    private func makeConfirmedKey(_ receipt: String, _ sentAt: Instant) -> HeldKey {
        HeldKey(receipt: receipt, deadline: sentAt + ttl, renewAt: sentAt + ttl / 3)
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
