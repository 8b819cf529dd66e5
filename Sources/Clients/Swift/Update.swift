internal import KVProtocols

extension StoreClient {
    /// Atomically replaces a key's value with the result of `change`, and returns that result.
    ///
    ///     try await store.update("cart/7", as: Cart.self) { $0?.adding(item) ?? Cart(item) }
    ///
    /// It reads the key and writes it with compare-and-swap. If another client wrote first, it retries, so `change` may
    /// run several times and should have no side effects. At most one of its results is written.
    ///
    /// Cost: a `get` and a `put` for each attempt. No attempt starts after the client's timeout. One client's updates
    /// of a key run one at a time.
    /// - Parameters:
    ///   - key: the key to change.
    ///   - type: the value's type, stored as by `put(_:value:ttl:_:)`.
    ///   - ttl: the new time to live. With `nil`, an existing key keeps its expiry, and a new key has none.
    ///   - change: receives the current value, or `nil` if there is none. Returning `nil` deletes the key.
    /// - Throws: the errors of `change`, `get` and `put`. After `outcomeUnknown` the write may have happened, so it is
    ///   never retried. `conflict` means that other writers kept the key busy until the timeout, and nothing was
    ///   written.
    @discardableResult public nonisolated(nonsending) func update<Value: Codable>(
        _ key: String, as type: Value.Type = Value.self, ttl: Duration? = nil, _ change: (Value?) throws -> Value?
    ) async throws -> Value? {
        let deadline = ContinuousClock.now + timeout
        let turn = await updateSerializer.begin(key, until: deadline)
        defer { updateSerializer.end(turn, of: key) }
        guard !Task.isCancelled else { throw StoreError.cancellation(isWrite: true, isSent: false) }
        guard ContinuousClock.now < deadline else {
            throw StoreError(
                .notApplied, "cannot update \"\(key)\": timed out behind this client's earlier updates of it")
        }
        var backoff = Duration.milliseconds(2)
        repeat {
            let entry = try await get(key)
            let value = try change(try entry?.decoded(as: type))
            do throws(StoreError) {
                try await replace(key, entry, with: value, ttl: ttl)
                return value
            } catch {
                guard error.kind == .conflict else { throw error }
            }
            // A random delay keeps clients that collided from colliding again.
            guard await RetryBudget.sleepUnlessCancelled(backoff * Double.random(in: 0...1)) else {
                throw StoreError.cancellation(isWrite: true, isSent: false)
            }
            backoff = min(backoff * 2, .milliseconds(250))
        } while ContinuousClock.now < deadline
        throw StoreError(
            .conflict,
            "cannot update \"\(key)\": other writes to it took until the timeout; retry, or use increment or more keys",
            code: "condition_failed")
    }

    /// Writes `value`, or deletes the key if it is `nil`, provided that the key has not changed since `entry` was read.
    private nonisolated(nonsending) func replace(
        _ key: String, _ entry: Entry?, with value: (some Encodable)?, ttl: Duration?
    ) async throws(StoreError) {
        guard let value else {
            if let entry { try await delete(key, ifVersion: entry.version) }
            return
        }
        let lifetime: Lifetime = ttl.map { .ttl($0) } ?? entry?.expiresAt.map { .until($0) } ?? .unlimited
        _ = try await connection.put(
            key, ValueCoding.encode(value, key: key), lifetime, entry.map { .ifVersion($0.version) } ?? .ifAbsent)
    }
}
