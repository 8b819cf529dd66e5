extension StoreClient {
    /// Loads the keys that begin with `prefix` into memory, and keeps them up to date while `body` runs.
    ///
    /// Cost: a watch, and a listing at the start and whenever the watch resets because it may have missed changes.
    /// During a listing, the view keeps both the old and the new entries in memory.
    /// - Parameters:
    ///   - prefix: empty for all keys.
    ///   - maximumBytes: the limit for the total size of the keys and values. Each key counts an extra 128 bytes. The
    ///     default is 64 MiB.
    ///   - body: runs once the keys are loaded.
    /// - Throws: `StoreError` of the kind `unavailable` if loading takes longer than the client's timeout, or another
    ///   kind if a server rejects it. Otherwise the error of `body`, or else the error that ended the view: `invalid`
    ///   with the code `view_too_large` if it exceeds `maximumBytes`, or `refused` if its token has been rejected for
    ///   15 minutes. No other error ends a view that has loaded.
    public nonisolated(nonsending) func withView<Value>(
        _ prefix: String, maximumBytes: Int = 64 << 20, _ body: nonisolated(nonsending) (LiveView) async throws -> Value
    ) async throws -> Value {
        try await withView(prefix, maximumBytes: maximumBytes, rejectionTimeout: LiveView.defaultRejectionTimeout, body)
    }

    /// Like `withView(_:maximumBytes:_:)`. The view ends when its token has been rejected for `rejectionTimeout`, or at
    /// the first rejection if that is zero.
    public nonisolated(nonsending) func withView<Value>(
        _ prefix: String, maximumBytes: Int = 64 << 20, rejectionTimeout: Duration,
        _ body: nonisolated(nonsending) (LiveView) async throws -> Value
    ) async throws -> Value {
        guard maximumBytes > 0 else { throw StoreError(.invalid, "maximumBytes must be greater than 0") }
        return try await withView(
            of: WatchTarget(keyOrPrefix: prefix, isExactKey: false, includesValues: true, isForView: true),
            ViewState(maximumBytes: maximumBytes, rejectionTimeout: rejectionTimeout), body)
    }

    /// Like `withView(_:maximumBytes:rejectionTimeout:_:)`, for exactly one key, such as a lock without its waiters.
    public nonisolated(nonsending) func withView<Value>(
        key: String, rejectionTimeout: Duration = LiveView.defaultRejectionTimeout,
        _ body: nonisolated(nonsending) (LiveView) async throws -> Value
    ) async throws -> Value {
        try await withView(
            of: WatchTarget(keyOrPrefix: key, isExactKey: true, includesValues: true, isForView: true),
            ViewState(maximumBytes: .max, rejectionTimeout: rejectionTimeout), body)
    }

    private nonisolated(nonsending) func withView<Value>(
        of target: WatchTarget, _ initialState: ViewState,
        _ body: nonisolated(nonsending) (LiveView) async throws -> Value
    ) async throws -> Value {
        let state = Monitor(initialState)
        // This is not a child task, because the view must stay current while a cancelled body cleans up.
        let feeder = Task { await ViewFeeder(connection: connection, target: target, state: state, log: log).run() }
        let view = LiveView(state: state)
        let result: Result<Value, any Error>
        do {
            try await view.waitUntilLoaded(within: timeout)
            result = .success(try await body(view))
        } catch {
            result = .failure(error)
        }
        state.update { $0.end(nil) }
        await feeder.value
        if case .success = result, let error = view.error { throw error }
        return try result.get()
    }
}

/// An in-memory copy of the keys under a prefix, from `StoreClient.withView`. Any task may read it, without a request.
///
/// The view lags behind the cluster, so reads are not linearizable. A key never reverts to an older version, except
/// when the view's watch resets and the keys are reloaded. During an outage, the view keeps its last state and keeps
/// trying. It logs a warning with the label `kvstore` when it has not been current for 2 s, and when it recovers.
/// It also keeps its last state while a new cluster at the same address has no key under the prefix. `lastError` then
/// has the code `new_cluster`.
///
/// Iterating yields the current snapshot, and a new snapshot whenever the keys or `isCurrent` have changed. A slow
/// reader skips to the latest snapshot. The iteration ends when the view ends or the task is cancelled, and throws if
/// an error ended the view.
public struct LiveView: AsyncSequence, Sendable {
    public typealias Element = ViewSnapshot
    public typealias Failure = StoreError

    /// How long a view keeps trying while its token is rejected, as it is during a restore: 15 minutes.
    public static let defaultRejectionTimeout = Duration.seconds(900)

    let state: Monitor<ViewState>

    /// The entry for a full key, including the prefix. Use `snapshot` to read several keys consistently.
    public subscript(key: String) -> Entry? { state.read { $0.snapshot[key] } }

    /// A snapshot of all entries. Cost: O(1), but the next change copies all entries if the snapshot is still in use.
    public var snapshot: ViewSnapshot { state.read { $0.snapshot(at: .now) } }

    /// Whether the view is connected, has caught up, and is following all partitions. It may still lag behind the
    /// latest writes. An unresponsive server, or a view whose task gets no time to run, is detected after 10 s.
    public var isCurrent: Bool { state.read { $0.isCurrent(at: .now) } }

    /// The error that ended the view. Until then, it is `lastError` if that has the kind `unavailable`, and otherwise
    /// `nil`.
    public var error: StoreError? { state.read(\.error) }

    /// The latest error since the view was last current. It does not mean that the view has ended.
    public var lastError: StoreError? { state.read(\.lastError) }

    /// Whether the view has stopped following changes permanently.
    public var isEnded: Bool { state.read(\.isEnded) }

    public func makeAsyncIterator() -> AsyncIterator { AsyncIterator(state: state) }

    public struct AsyncIterator: AsyncIteratorProtocol {
        let state: Monitor<ViewState>
        var lastSeenRevision: ViewState.Revision?

        public mutating func next() async throws(StoreError) -> ViewSnapshot? {
            await state.wait { [lastSeenRevision] in $0.isEnded || $0.revision(at: .now) != lastSeenRevision }
            let now = ContinuousClock.now
            let current = state.read {
                (snapshot: $0.snapshot(at: now), revision: $0.revision(at: now), isEnded: $0.isEnded, error: $0.error)
            }
            if current.isEnded, let error = current.error { throw error }
            lastSeenRevision = current.revision
            return current.isEnded || Task.isCancelled ? nil : current.snapshot
        }
    }

    fileprivate func waitUntilLoaded(within timeout: Duration) async throws(StoreError) {
        await state.wait(until: .now + timeout) { $0.isLoaded || $0.isEnded }
        if state.read(\.isLoaded) { return }
        if Task.isCancelled { throw .cancellation(isWrite: false, isSent: false) }
        throw error
            ?? StoreError(
                .unavailable, "the view was not loaded in time; check `kv status`, or raise the client's timeout")
    }
}
