extension StoreError.Kind {
    /// A lock was lost before it was released, so another client may have held it concurrently.
    public static let lockLost = StoreError.Kind(description: "lock lost")
}

extension StoreClient {
    /// Waits for a distributed lock, runs `body` while renewing the lock, and then releases it. The lock is not
    /// reentrant.
    ///
    /// If the lock is lost, `body` is cancelled. If the cluster is unavailable for the release, the lock expires and
    /// the result of `body` is still returned.
    ///
    /// Cost: one transaction each to acquire and release, and five per TTL to renew. A waiter also uses a watch.
    /// - Parameters:
    ///   - name: the lock's key, up to 200 bytes.
    ///   - ttl: the time until the lock of a crashed holder expires, from 1 second to 24 hours.
    ///   - wait: the maximum wait. Zero tries once, and `nil` waits indefinitely.
    ///   - label: identifies the holder to other clients, in up to 1024 bytes. The default is `host:pid`.
    ///   - body: the work to do while the lock is held.
    /// - Throws: before `body` runs, the errors of `transaction`, or `StoreError` of the kind `conflict` if another
    ///   client still holds the lock after `wait`. Afterwards, the kind `lockLost` if the lock was lost, or else the
    ///   error of `body`.
    public func withLock<Value: Sendable>(
        _ name: String, ttl: Duration = .seconds(15), wait: Duration? = nil, label: String? = nil,
        _ body: @escaping @Sendable (HeldLock) async throws -> Value
    ) async throws -> Value {
        connection.lockAndSessionCounter?.increment()
        defer { connection.lockAndSessionCounter?.decrement() }
        let lock = try await acquireLock(name, ttl: ttl, wait: wait, label: label)
        let work = Task { try await body(lock) }
        // Not a child task, because renewals must continue while a cancelled body cleans up.
        let renewalTask = Task {
            let lockLostError = await lock.renewUntilLost()
            work.cancel()
            return lockLostError
        }
        let result = await withTaskCancellationHandler {
            await work.result
        } onCancel: {
            work.cancel()
        }
        let wasHeld = lock.isHeld
        renewalTask.cancel()
        let lockLostError = await renewalTask.value
        let release = await Task { await lock.release() }.value
        guard wasHeld else { throw lockLostError ?? lock.renewalOverdueError }
        if case .notOwner = release { throw lock.notOwnerError }
        return try result.get()
    }

    /// A client with a shorter timeout that shares connections and routing with `other`.
    init(_ other: StoreClient, maximumTimeout: Duration) {
        self.init(other.connection.with(timeout: min(other.timeout, maximumTimeout)))
    }

    /// Acquires a lock. The caller must then call `renewUntilLost` and `release` on it.
    package func acquireLock(
        _ name: String, ttl: Duration, wait: Duration?, label: String?, onQueued: @escaping @Sendable () -> Void = {}
    ) async throws(StoreError) -> HeldLock {
        let claim = try LockClaim(self, name: name, ttl: ttl, label: label)
        var waiter = LockWaiter(claim, wait: wait, timeout: timeout, onQueued: onQueued)
        return try await waiter.acquire()
    }
}
