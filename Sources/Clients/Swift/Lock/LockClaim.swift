internal import FoundationEssentials
import Glibc
internal import KVProtocols

/// The transactions with which one client acquires, renews and releases a lock, and waits in its queue.
/// docs/writing-a-client.md describes the protocol, and `_lock_claim.py` is the Python equivalent.
///
/// The queue is a chain of keys. Each waiter has a random ticket, and a queue entry whose key ends with that ticket.
/// The tail key holds the last waiter's ticket.
///
/// Every write is conditional or affects only the queue, so a delayed write is safe.
struct LockClaim: Sendable {
    /// An acknowledged write of the lock's key. Its TTL began no earlier than `sentAt`.
    struct Lease {
        let version: Version
        let sentAt: ContinuousClock.Instant
    }

    enum AcquireResult {
        case acquired(Lease)
        /// The lock was not acquired. `holder` is the entry of the lock's key. `queue` is the entry of the queue's tail
        /// key or, once this waiter has joined the queue, the preceding waiter's queue entry.
        case busy(holder: Entry?, queue: Entry?)
    }

    static let retryInterval = Duration.milliseconds(100)

    let store: StoreClient
    let name: String
    let ttl: Duration
    let owner: [UInt8]
    /// The key of the preceding waiter's queue entry.
    var predecessorKey: String?
    private(set) var isQueued = false
    private let tailKey: String
    private var ticket: [UInt8]?

    /// The TTL of this waiter's queue entry. It limits how long a crashed waiter delays the queue.
    var queueEntryTTL: Duration { min(ttl, .seconds(6)) }

    init(_ store: StoreClient, name: String, ttl: Duration, label: String?) throws(StoreError) {
        try HeldLock.validate(name: name, ttl: ttl, label: label)
        // A request to a hung node must leave time for other attempts.
        self.store = StoreClient(store, maximumTimeout: max(.seconds(1), ttl / 6))
        self.name = name
        self.ttl = ttl
        tailKey = "\(name)/.queue{\(name)}"
        owner = Self.randomID() + Array(" \(label ?? Self.processLabel)".utf8)
    }

    func tryAcquire(skippingQueue: Bool) async throws(StoreError) -> AcquireResult {
        var keys = [name]
        if !skippingQueue, let queueKey = isQueued ? predecessorKey : tailKey { keys.append(queueKey) }
        while true {
            let sentAt = ContinuousClock.now
            let results = try await store.transaction(
                if: keys.map { .absent($0) }, then: [.put(name, owner, ttl: ttl)], else: keys.map { .get($0) }
            ).results
            if let version = results[0].version { return .acquired(Lease(version: version, sentAt: sentAt)) }
            guard let holder = results[0].entry, holder.value == owner else {
                return .busy(holder: results[0].entry, queue: results.dropFirst().first?.entry)
            }
            // An earlier attempt acquired the lock at an unknown time, so renew it to get a known expiry.
            if let lease = try await renew(holder.version) { return .acquired(lease) }
        }
    }

    /// Renews the lock. Ownership is determined by the key's value, not its version, because a failover can change the
    /// version. The write is nevertheless conditional on the latest version, so that a delayed renewal cannot replace a
    /// newer expiry time with an older one.
    /// - Returns: `nil` if the key no longer has the owner's value.
    func renew(_ version: Version) async throws(StoreError) -> Lease? {
        var version = version
        while true {
            let sentAt = ContinuousClock.now
            let result = try await store.transaction(
                if: [.version(name, version)], then: [.put(name, owner, ttl: ttl)], else: [.get(name)]
            ).results[0]
            if let written = result.version { return Lease(version: written, sentAt: sentAt) }
            guard let holder = result.entry, holder.value == owner else { return nil }
            version = holder.version
        }
    }

    mutating func joinQueue() async throws(StoreError) {
        // Use a new ticket, and delete any entry from an earlier attempt. If that attempt's outcome was unknown, other
        // waiters may be queued behind the old entry, so reusing it could form a cycle.
        let deleteOldEntry = dequeueOperations
        let ticket = Self.randomID()
        self.ticket = ticket
        // Read the previous tail and replace it in one unconditional transaction. With compare-and-swap, each arrival
        // would make all other arriving waiters retry.
        let previousTail: Entry? = try await store.transaction(
            then: [.get(tailKey)] + enqueueOperations(ticket) + deleteOldEntry
        ).results[0].entry
        isQueued = true
        predecessorKey = previousTail.map { queueEntryKey($0.value) }
    }

    func refreshQueueEntry() async throws(StoreError) {
        guard let ticket else { return }
        let puts = enqueueOperations(ticket)
        try await store.transaction(if: [.value(tailKey, ticket)], then: puts, else: [puts[0]])
    }

    /// Releases the lock and removes the queue entry. Cancellation aborts this, so a cancellable caller must use a
    /// separate task.
    func release(retryingFor limit: Duration) async -> HeldLock.ReleaseResult {
        let deadline = ContinuousClock.now + limit
        var mayHaveDeleted = false
        while true {
            do throws(StoreError) {
                // If an earlier attempt may have deleted the key, report success, because a retry cannot distinguish
                // that deletion from another client's.
                return try await releaseOnce() || mayHaveDeleted ? .released : .notOwner
            } catch {
                guard error.isRetryableOrUnknown, ContinuousClock.now < deadline else { return .failed(error) }
                if error.mayHaveHappened { mayHaveDeleted = true }
            }
            await Self.sleepUnlessCancelled(until: .now + Self.retryInterval)
        }
    }

    /// - Returns: `false` if the task was cancelled.
    @discardableResult static func sleepUnlessCancelled(until end: ContinuousClock.Instant) async -> Bool {
        do { try await Task.sleep(until: end) } catch { return false }
        return true
    }

    private func releaseOnce() async throws(StoreError) -> Bool {
        let queueOperations = dequeueOperations + [.get(tailKey)]
        let result = try await store.transaction(
            if: [.value(name, owner)], then: [.delete(name)] + queueOperations, else: queueOperations)
        if let ticket, result.results.last?.entry?.value == ticket {
            do throws(StoreError) {
                try await store.transaction(if: [.value(tailKey, ticket)], then: [.delete(tailKey)])
            } catch {
                // The release is complete. A leftover tail blocks no waiter, and expires.
            }
        }
        return result.isCommitted
    }

    private var dequeueOperations: [BatchOperation] { ticket.map { [.delete(queueEntryKey($0))] } ?? [] }

    private func queueEntryKey(_ ticket: [UInt8]) -> String { tailKey + "/" + String(decoding: ticket, as: UTF8.self) }

    private func enqueueOperations(_ ticket: [UInt8]) -> [BatchOperation] {
        [.put(queueEntryKey(ticket), owner, ttl: queueEntryTTL), .put(tailKey, ticket, ttl: queueEntryTTL)]
    }

    private static func randomID() -> [UInt8] {
        let digits = Array("0123456789abcdef".utf8)
        var id: [UInt8] = []
        // Take 16 digits from each random number, because each number costs a system call.
        for _ in 0..<2 {
            let bits = UInt64.random(in: 0...UInt64.max)
            for shift in stride(from: 0, to: 64, by: 4) { id.append(digits[Int((bits >> UInt64(shift)) & 15)]) }
        }
        return id
    }

    /// The default label, `host:pid`. Avoids `ProcessInfo.hostName`, which can block on DNS.
    private static var processLabel: String {
        var host = [CChar](repeating: 0, count: 256)
        _ = gethostname(&host, 255)
        return String(decoding: host.prefix { $0 != 0 }.map { UInt8(truncatingIfNeeded: $0) }, as: UTF8.self)
            + ":\(getpid())"
    }
}

extension StoreError {
    /// Whether a read or a conditional write may succeed if it is tried again.
    package var isRetryableOrUnknown: Bool { isRetryable || (kind == .outcomeUnknown && !isCancelled) }
}
