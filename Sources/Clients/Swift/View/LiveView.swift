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
    /// - Throws: `StoreError` of the kind `unavailable` if loading takes longer than the client's timeout. Otherwise
    ///   the error of `body`, or else the error that ended the view: `refused`, `notThisStore` or `invalid`. Exceeding
    ///   `maximumBytes` gives `invalid` with the code `view_too_large`. Outages do not end a view.
    public nonisolated(nonsending) func withView<Value>(
        _ prefix: String, maximumBytes: Int = 64 << 20, _ body: nonisolated(nonsending) (LiveView) async throws -> Value
    ) async throws -> Value {
        guard maximumBytes > 0 else { throw StoreError(.invalid, "maximumBytes must be greater than 0") }
        let state = Monitor(ViewState(maximumBytes: maximumBytes))
        // This is not a child task, because the view must stay current while a cancelled body cleans up.
        let feeder = Task { await ViewFeeder(connection: connection, prefix: prefix, state: state).run() }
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
/// when the view's watch resets and the keys are reloaded. During an outage, the view keeps its last state.
///
/// Iterating yields the current snapshot, and a new snapshot whenever the keys or `isCurrent` have changed. A slow
/// reader skips to the latest snapshot. The iteration ends when the view ends or the task is cancelled, and throws if
/// an error ended the view.
public struct LiveView: AsyncSequence, Sendable {
    public typealias Element = ViewSnapshot
    public typealias Failure = StoreError

    let state: Monitor<ViewState>

    /// The entry for a full key, including the prefix. Use `snapshot` to read several keys consistently.
    public subscript(key: String) -> Entry? { state.read { $0.snapshot[key] } }

    /// A snapshot of all entries. Cost: O(1), but the next change copies all entries if the snapshot is still in use.
    public var snapshot: ViewSnapshot { state.read(\.snapshot) }

    /// Whether the view is connected, has caught up, and is following all partitions. It may still lag behind the
    /// latest writes. An unresponsive server is detected after 10 s.
    public var isCurrent: Bool { state.read(\.isCurrent) }

    /// The error that ended the view, or else the latest error since the view was last current.
    public var error: StoreError? { state.read(\.error) }

    public func makeAsyncIterator() -> AsyncIterator { AsyncIterator(state: state) }

    public struct AsyncIterator: AsyncIteratorProtocol {
        let state: Monitor<ViewState>
        var lastSeenRevision: ViewState.Revision?

        public mutating func next() async throws(StoreError) -> ViewSnapshot? {
            await state.wait { [lastSeenRevision] in $0.isEnded || $0.revision != lastSeenRevision }
            let current = state.read {
                (snapshot: $0.snapshot, revision: $0.revision, isEnded: $0.isEnded, error: $0.error)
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
