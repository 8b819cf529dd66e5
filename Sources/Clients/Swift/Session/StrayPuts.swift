internal import KVProtocols

/// A key's puts that had an unknown outcome. They returned no receipt, so their record is recognized by its value and
/// by the time of its write, which is its expiry minus the session's TTL.
struct StrayPuts: Sendable {
    /// A put's record can seem this much later than the put's failure, because of latency and the nodes' clocks. The
    /// failure is reported after twice this time, so that no write that follows the report is mistaken for the put.
    static let lateMargin = Duration.milliseconds(50)
    /// How much earlier than its request a put's record can seem, because of rounding and the nodes' clocks.
    private static let earlyMargin = Duration.milliseconds(5)

    private struct Put {
        let valueHash: Int
        /// The version that the put was to replace.
        let ifVersion: Version?
        let window: ClosedRange<ContinuousClock.Instant>
    }

    /// How many of the puts have not been found, and so may still arrive.
    var unresolvedCount = 0
    /// The puts that may have written the key's current record.
    private var puts: [Put] = []
    /// When the latest of the puts failed.
    private(set) var lastAt: ContinuousClock.Instant

    init(_ now: ContinuousClock.Instant) { lastAt = now }

    /// Whether a record of one of the puts may exist and not have expired.
    func mayBeStored(ttl: Duration, _ now: ContinuousClock.Instant) -> Bool { !puts.isEmpty && now < lastAt + ttl }

    mutating func add(
        _ value: [UInt8], ifVersion: Version?, sentAt: ContinuousClock.Instant, ttl: Duration,
        _ now: ContinuousClock.Instant
    ) {
        unresolvedCount += 1
        lastAt = now
        puts.removeAll { $0.window.upperBound + ttl < now }
        puts.append(
            Put(
                valueHash: value.hashValue, ifVersion: ifVersion,
                window: sentAt - Self.earlyMargin...max(sentAt, now) + Self.lateMargin))
    }

    /// Records that an acknowledged put has replaced whatever these puts wrote.
    mutating func markReplaced() { puts = [] }

    /// The periods in which one of the puts can have written `entry`.
    func windows(of entry: Entry) -> [ClosedRange<ContinuousClock.Instant>] {
        let valueHash: Int = entry.value.hashValue
        return puts.filter { $0.valueHash == valueHash && $0.ifVersion != entry.version }.map(\.window)
    }

    /// Deletes the key if one of the puts wrote its record, and returns whether it did.
    func deleteRecord(
        of key: Key, ttl: Duration, through connection: any StoreConnection
    ) async throws(StoreError) -> Bool {
        var failure: StoreError?
        for _ in 0..<5 {
            guard let entry = try await connection.get(key.description) else { return false }
            let windows = windows(of: entry)
            if windows.isEmpty { return false }
            let askedAt = ContinuousClock.now
            guard let expiry = try await connection.ttl(key.description), let left = expiry.ttl else { return false }
            let writtenAt = askedAt + left - ttl...ContinuousClock.now + left - ttl
            guard windows.contains(where: { $0.overlaps(writtenAt) }) else { return false }
            // After a slow response, the time of the write is too uncertain.
            guard expiry.version == entry.version, windows.contains(where: { $0.contains(writtenAt.upperBound) })
            else { continue }
            do throws(StoreError) {
                try await connection.delete(key.description, .ifVersion(entry.version))
                return true
            } catch {
                // A failover can change the version, and the condition makes it safe to repeat the delete.
                guard error.kind == .conflict || error.kind == .outcomeUnknown else { throw error }
                failure = error.kind == .conflict ? failure : error
            }
        }
        if let failure { throw failure }
        return false
    }
}
