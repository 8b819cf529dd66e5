public import KVProtocols
internal import KVSystem
internal import Synchronization

/// A lock acquired by `StoreClient.withLock`.
public final class HeldLock: Sendable {
    package enum ReleaseResult: Sendable {
        case released
        /// The lock had already been lost: its key no longer had the value `owner`.
        case notOwner
        /// The lock remains until it expires.
        case failed(StoreError)
    }

    private struct State {
        var lease: LockClaim.Lease
        var isReleasedOrLost = false
        var lastFailure: StoreError?
    }

    /// The fractions of the TTL after which the lock is renewed, and after which it is considered lost. Both are
    /// measured from when the last successful renewal was sent.
    private static let renewAfterTTLFraction = 0.2
    private static let lostAfterTTLFraction = 0.75

    /// The fencing token, which is greater than the tokens of all earlier holders. Renewals do not change it.
    /// To compare it as text, as in SQL, use its `fixedWidth`.
    public let token: Version
    private let claim: LockClaim
    private let timeout: Duration
    private let state: Mutex<State>

    init(_ claim: LockClaim, _ lease: LockClaim.Lease, timeout: Duration) {
        self.claim = claim
        self.timeout = timeout
        token = lease.version
        state = Mutex(State(lease: lease))
    }

    /// The lock's key.
    public var name: String { claim.name }

    /// The value of the lock's key, which is unique to this acquisition. To write only while the lock is held, compare
    /// the key with this value in a transaction.
    public var owner: [UInt8] { claim.owner }

    /// Whether the lock is still safely held, which requires that at least a quarter of its TTL remains. Sends no
    /// request. Once false, it stays false.
    public var isHeld: Bool { state.locked { isValid($0) } }

    /// When the lock is considered lost, unless it is renewed first.
    package var deadline: ContinuousClock.Instant { state.locked { lossDeadline(of: $0.lease) } }

    package var renewalOverdueError: StoreError {
        let failure = state.locked { $0.lastFailure }
        return lockLostError("it was not renewed in time" + (failure.map { " (\($0.message))" } ?? ""))
    }

    package var notOwnerError: StoreError { lockLostError("its key expired, or was deleted or overwritten") }

    /// Extracts the label. An owner value consists of a random ID, a space and the label.
    package static func label(ofOwner owner: [UInt8]) -> String {
        String(decoding: owner.drop { $0 != UInt8(ascii: " ") }.dropFirst(), as: UTF8.self)
    }

    package static func validate(name: String, ttl: Duration, label: String?) throws(StoreError) {
        let key = try Arguments.validatedKey(name)
        // Unmatched or empty braces would make the keys of the lock's queue hash to a different slot from the lock's
        // key.
        let (open, close) = (UInt8(ascii: "{"), UInt8(ascii: "}"))
        let tag = key.bytes.drop { $0 != open }.dropFirst()
        let hasTag = tag.first != close && tag.contains(close)
        guard key.bytes.count <= 200, hasTag || !key.bytes.contains(where: { $0 == open || $0 == close }) else {
            throw StoreError(
                .invalid, "a lock name must be at most 200 bytes long, with braces only as a hash tag such as {job7}")
        }
        guard ttl >= .seconds(1), ttl <= .seconds(86_400) else {
            throw StoreError(.invalid, "the TTL of a lock must be between 1 second and 24 hours")
        }
        guard (label?.utf8.count ?? 0) <= 1_024 else {
            throw StoreError(.invalid, "the label of a lock must be at most 1024 bytes long")
        }
    }

    /// Renews the lock until it is lost, and returns the reason. Returns `nil` if the task is cancelled.
    package func renewUntilLost(onRenewal: @escaping @Sendable () -> Void = {}) async -> StoreError? {
        // Start the tasks below only when the first renewal is due. Most locks are released earlier, and stopping the
        // tasks would delay the release.
        guard await LockClaim.sleepUnlessCancelled(until: nextRenewalAt) else { return nil }
        return await withTaskGroup(of: StoreError?.self) { group in
            group.addTask { await self.renew(onRenewal) }
            // The deadline also applies while a request hangs.
            group.addTask {
                while await LockClaim.sleepUnlessCancelled(until: self.deadline) {
                    if ContinuousClock.now >= self.deadline { return self.renewalOverdueError }
                }
                return nil
            }
            defer { group.cancelAll() }
            return await group.next() ?? nil
        }
    }

    /// Releases the lock. Must run in a task that is not cancelled.
    package func release() async -> ReleaseResult {
        let limit = isHeld ? min(claim.ttl, timeout) : .zero
        state.locked { $0.isReleasedOrLost = true }
        return await claim.release(retryingFor: limit)
    }

    private func renew(_ onRenewal: @Sendable () -> Void) async -> StoreError? {
        while true {
            let last = state.locked { $0.lease }
            guard isHeld else { return renewalOverdueError }
            do throws(StoreError) {
                guard let lease = try await claim.renew(last.version) else {
                    state.locked { $0.isReleasedOrLost = true }
                    return notOwnerError
                }
                state.locked { if isValid($0) { $0 = State(lease: lease) } }
                onRenewal()
            } catch {
                if !error.isCancelled { state.locked { $0.lastFailure = error } }
            }
            guard await LockClaim.sleepUnlessCancelled(until: max(nextRenewalAt, .now + LockClaim.retryInterval)) else {
                return nil
            }
        }
    }

    private var nextRenewalAt: ContinuousClock.Instant {
        state.locked { $0.lease.sentAt } + claim.ttl * Self.renewAfterTTLFraction
    }

    private func lossDeadline(of lease: LockClaim.Lease) -> ContinuousClock.Instant {
        lease.sentAt + claim.ttl * Self.lostAfterTTLFraction
    }

    private func isValid(_ state: State) -> Bool {
        !state.isReleasedOrLost && ContinuousClock.now < lossDeadline(of: state.lease)
    }

    private func lockLostError(_ cause: String) -> StoreError {
        StoreError(.lockLost, "lost the lock \(name): \(cause)", code: "lock_lost")
    }
}
