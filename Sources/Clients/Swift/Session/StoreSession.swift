internal import KVProtocols

extension StoreClient {
    /// Runs `body` with a session, which keeps its keys alive until `body` returns or throws, and then deletes them.
    ///
    /// If the session loses a key (see `LostKey`), `body` is not cancelled. Use `StoreSession.waitForLoss()` to detect
    /// that. The final deletion of the keys is retried for the client's timeout or the TTL, whichever is less. Any
    /// remaining keys then expire, and the result of `body` is still returned.
    ///
    /// Cost: one request every third of the TTL, with a write for each key. Renewals change the keys' versions. With
    /// the default timeout, the keys survive an outage of two thirds of the TTL minus 5 s.
    /// - Parameters:
    ///   - ttl: the time until the keys of a crashed process expire, from 1 second to 24 hours.
    ///   - body: the work during which the keys exist.
    /// - Throws: `StoreError` of the kind `invalid` if the TTL is out of range, or the error of `body`.
    public nonisolated(nonsending) func withSession<Value>(
        ttl: Duration = .seconds(10), _ body: nonisolated(nonsending) (StoreSession) async throws -> Value
    ) async throws -> Value {
        connection.lockAndSessionCounter?.increment()
        defer { connection.lockAndSessionCounter?.decrement() }
        let session = try StoreSession(self, ttl: ttl)
        let result: Result<Value, any Error>
        do { result = .success(try await body(session)) } catch { result = .failure(error) }
        _ = await session.close()
        return try result.get()
    }
}

/// A set of up to 1,000 keys that exist while `StoreClient.withSession` runs. Any task may use the session.
public final class StoreSession: Sendable {
    private let keeper: SessionKeeper
    /// The task that renews the keys. It is not a child task, because renewals must continue while a cancelled body
    /// cleans up.
    private let renewalTask: Task<Void, Never>

    /// Starts a session. The caller must end it with `close`.
    package init(_ store: StoreClient, ttl: Duration) throws(StoreError) {
        try Self.validate(ttl: ttl, [])
        let keeper = SessionKeeper(store, ttl: ttl)
        self.keeper = keeper
        renewalTask = Task { await keeper.renewUntilClosed() }
    }

    /// Durably writes a key, replacing any value, and keeps it alive. This also restores a lost key. An earlier put
    /// that was delayed cannot replace this one.
    /// - Parameters:
    ///   - key: 1 to 480 bytes of UTF-8, none of them 0.
    ///   - value: up to 64 KiB.
    /// - Throws: the errors of `StoreClient.put`. After `outcomeUnknown` the key is not renewed until it is put again.
    ///   Also `invalid` for more than 1,000 keys or an ended session.
    public func put(_ key: String, _ value: some Collection<UInt8>) async throws(StoreError) {
        try await put(pairs: [(key, Array(value))])
    }

    /// Like `put` with bytes, for text as UTF-8.
    public func put(_ key: String, _ text: String) async throws(StoreError) { try await put(key, text.utf8) }

    /// Like `put` with bytes, in the format of `StoreClient.put(_:value:ttl:_:)`.
    public func put(_ key: String, value: some Encodable) async throws(StoreError) { try await put([key: value]) }

    /// Puts several keys, in one request for each 512 KiB. It is not atomic: after an error, `holds` shows which keys
    /// are kept alive. Values are text, bytes or JSON, as for `StoreClient.put(_:value:ttl:_:)`.
    public func put(_ values: [String: some Encodable]) async throws(StoreError) {
        var pairs: [(String, [UInt8])] = []
        for (key, value) in values { pairs.append((key, try ValueCoding.encode(value, key: key))) }
        try await put(pairs: pairs)
    }

    /// Durably deletes a key if it still has the session's value, and removes it from `lost`.
    ///
    /// That includes the value of a put with an unknown outcome. If such a put has not arrived yet, it can still create
    /// the key for one TTL, which is logged.
    /// - Throws: the errors of `StoreClient.delete`. The key is no longer renewed even then, so it expires.
    public func delete(_ key: String) async throws(StoreError) {
        let keys: Set<Key> = [try Arguments.validatedKey(key)]
        defer { keeper.reportStrayPuts(among: keys) }
        if let failure = await keeper.delete(keys) { throw failure }
    }

    /// Whether the key was put, and has not been deleted or reported lost. Sends no request.
    public func holds(_ key: String) -> Bool {
        let parsedKey: Key
        do { parsedKey = try Key(key) } catch { return false }
        return keeper.readAfterExpiring { $0.holds(parsedKey) }
    }

    /// The last 1,000 lost keys that have not been put or deleted since, oldest first. Sends no request, so another
    /// writer's change appears only after the next renewal.
    public var lost: [LostKey] { keeper.readAfterExpiring { $0.lostKeys } }

    /// Waits until `lost` is not empty, and returns it.
    /// - Returns: `nil` if the task is cancelled or the session has ended.
    public func waitForLoss() async -> [LostKey]? { await waitForLoss(onRenewal: {}) }

    /// Like `waitForLoss()`, and calls `onRenewal` whenever `deadline` may have changed.
    package func waitForLoss(onRenewal: () -> Void) async -> [LostKey]? {
        while !Task.isCancelled {
            let (lost, deadline, isClosed) = keeper.readAfterExpiring { ($0.lostKeys, $0.deadline, $0.isClosed) }
            if isClosed { break }
            if !lost.isEmpty { return lost }
            onRenewal()
            await keeper.ledger.wait(until: deadline) { $0.isClosed || !$0.lostKeys.isEmpty || $0.deadline != deadline }
        }
        return nil
    }

    /// The time until which no key of the session can expire. It is the current time if a key is lost, or if there are
    /// no keys.
    package var deadline: ContinuousClock.Instant {
        keeper.readAfterExpiring { $0.lostKeys.isEmpty ? $0.deadline : nil } ?? .now
    }

    package func put(pairs: [(String, [UInt8])]) async throws(StoreError) {
        try await keeper.put(Self.validatedValues(pairs))
    }

    /// Deletes the keys, even if the task is cancelled. Returns the error if some keys are left to expire.
    package func close() async -> StoreError? {
        let keys = keeper.ledger.update { $0.close(.now) }
        let failure = await Task { [keeper] in await keeper.delete(keys) }.value
        await renewalTask.value
        keeper.reportStrayPuts(among: nil)
        return failure
    }

    /// Checks a session's TTL, and the keys and values that it will put.
    package static func validate(ttl: Duration, _ pairs: [(String, [UInt8])]) throws(StoreError) {
        guard ttl >= .seconds(1), ttl <= .seconds(86_400) else {
            throw StoreError(.invalid, "the TTL of a session must be between 1 second and 24 hours")
        }
        _ = try validatedValues(pairs)
    }

    private static func validatedValues(_ pairs: [(String, [UInt8])]) throws(StoreError) -> [Key: [UInt8]] {
        var values: [Key: [UInt8]] = [:]
        for (key, value) in pairs {
            guard value.count <= SessionLedger.maximumValueBytes else {
                throw StoreError(
                    .invalid,
                    "the value of \"\(key)\" exceeds a session's limit of 64 KiB; store the data in another key",
                    code: "value_too_large")
            }
            guard values.updateValue(value, forKey: try Arguments.validatedKey(key)) == nil else {
                throw StoreError(.invalid, "the key \"\(key)\" appears twice; remove one", code: "duplicate_key")
            }
        }
        return values
    }
}
