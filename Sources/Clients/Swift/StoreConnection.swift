package import KVProtocols

/// How a `StoreClient` reaches its cluster: over HTTP, or through a node in the same process.
///
/// `StoreClient` documents the calls. Each call checks its arguments, and retries as long as its attempts cannot have
/// had an effect.
package protocol StoreConnection: Sendable {
    var timeout: Duration { get }
    /// Counts the running calls of `withLock` and `withSession`, which an embedded node waits for before it stops.
    /// `nil` unless the connection goes through a node in this process.
    var lockAndSessionCounter: LockAndSessionCounter? { get }

    /// The same connection with another timeout.
    func with(timeout: Duration) -> Self

    func get(_ key: String) async throws(StoreError) -> Entry?
    func put(
        _ key: String, _ value: [UInt8], _ lifetime: Lifetime, _ condition: StoreClient.Condition
    ) async throws(StoreError) -> Version
    func delete(_ key: String, _ condition: StoreClient.Condition) async throws(StoreError)
    func increment(_ key: String, by amount: Int64, ttl: Duration?) async throws(StoreError) -> Int64
    func ttl(_ key: String) async throws(StoreError) -> Expiry?
    func setTTL(_ key: String, _ ttl: Duration?, _ condition: StoreClient.Condition) async throws(StoreError) -> Expiry?

    func batch(_ operations: [BatchOperation]) async throws(StoreError) -> [BatchResult]
    func transaction(
        if comparisons: [Comparison], then: [BatchOperation], else otherwise: [BatchOperation]
    ) async throws(StoreError) -> TransactionResult

    /// Sends one request of a session, and returns a result for each step.
    func sendSessionSteps(
        _ steps: [SessionStep], ttl: Duration, within timeout: Duration
    ) async throws(StoreError) -> [SessionStep.Result]

    /// Fetches one page of a listing.
    /// - Parameter cursor: the previous page's cursor; empty for the first page.
    func page(of listing: ListingRequest, after cursor: String) async throws(StoreError) -> ListingPage
    /// Counts the selected keys, or deletes them if `deletes` is `true`. Adds the number of keys to `total`, so that
    /// the caller sees the progress even after an error.
    func countOrDelete(_ keys: KeySelection, deletes: Bool, total: inout Int) async throws(StoreError)

    /// Sends a request for any route, and throws a response that it does not accept.
    func send(_ request: APIRequest) async throws(StoreError) -> ServerResponse

    /// The range in which the cluster's time, which decides expiry, is now, in milliseconds since 1970; `nil` if the
    /// server does not report it.
    func clusterTime() async throws(StoreError) -> ClosedRange<UInt64>?

    /// Makes one attempt to start a watch.
    /// - Throws: an error with the code `bad_event_id` if the store does not recognize `position`.
    func watch(
        _ target: WatchTarget, after position: String?, _ retryBudget: RetryBudget
    ) async throws(StoreError) -> any WatchSource
}

extension StoreConnection {
    package var lockAndSessionCounter: LockAndSessionCounter? { nil }

    package func clusterTime() async throws(StoreError) -> ClosedRange<UInt64>? { nil }

    package func send(_ request: APIRequest) async throws(StoreError) -> ServerResponse { throw .notHTTP }
}

/// When a written value expires.
package enum Lifetime: Hashable, Sendable {
    case unlimited
    /// The new value keeps the expiry of the key's current value.
    case keepExisting
    case ttl(Duration)
    /// An expiry time in milliseconds since 1970.
    case until(UInt64)
}
