public import KVProtocols

/// A client for a cluster's keys and values.
///
///     let store = try StoreClient("127.0.0.1:8001", "127.0.0.1:8002")
///     try await store.put("greeting", "hello")
///     let greeting = try await store.get("greeting", as: String.self)
///
/// An application that runs its own node gets a client from `StoreNode.store` instead, which does not use HTTP.
///
/// Every call is linearizable: it sees all writes acknowledged before it began. A call goes to the key's leader, which
/// the client learns from the controller's map and from responses. Calls that certainly had no effect are retried until
/// `timeout`. A write that may have taken effect is never retried, and throws `StoreError` of the kind
/// `outcomeUnknown`.
///
/// Concurrent gets, and concurrent unconditional writes, share requests to their node. Each call still has its own
/// outcome. A lone call is sent immediately, and no call waits more than 10 ms for other calls. A client's first burst
/// also waits for one round trip, which checks that the server supports shared requests.
///
/// Copies of a client share connections, and any task may use them. Idle connections are closed when the last copy is
/// released. A cancelled task gets an error with the code `cancelled`, and a write in progress then has an unknown
/// outcome.
public struct StoreClient: Sendable {
    /// The timeout of one call, including retries. In a listing it applies to each page, and in a batch to each group
    /// of 1000 operations.
    public let timeout: Duration

    let connection: any StoreConnection
    private(set) var updateSerializer = UpdateSerializer()
    private(set) var bulkPace = BulkPace()
    package var log = ClientLog()

    /// Creates a client without connecting. The first call requests the cluster map from all addresses.
    /// - Parameters:
    ///   - addresses: the addresses of the controller or of nodes: `host:port`, `http://...` or `https://...`. One
    ///     address is enough to start, and more keep the client working when a server is down. Addresses without a
    ///     scheme use TLS if `access` has a token or a CA.
    ///   - access: the credentials for a cluster that uses TLS.
    ///   - timeout: greater than 0, and at most a day.
    /// - Throws: `StoreError` of the kind `invalid` for a malformed address, no address, a timeout that is out of
    ///   range, or a token that would be sent over a network without TLS.
    public init(
        _ addresses: [String], access: Access = Access(), timeout: Duration = .seconds(10)
    ) throws(StoreError) {
        try self.init(addresses, access: access, timeout: timeout, discoversNodes: true)
    }

    /// Like `init(_:access:timeout:)`. If `discoversNodes` is `false`, the client connects only to `addresses`, never
    /// to the addresses in the cluster map.
    public init(
        _ addresses: [String], access: Access = Access(), timeout: Duration = .seconds(10), discoversNodes: Bool
    ) throws(StoreError) {
        try Arguments.check(timeout: timeout)
        guard !addresses.isEmpty else { throw StoreError(.invalid, "at least one address is required") }
        var seeds: [ServerAddress] = []
        for text in addresses {
            let address = try ServerAddress(text, isEncrypted: access.defaultsToTLS)
            guard access.canSendTokenSafely(to: address) else {
                throw StoreError(.invalid, "cannot send the token to \(address) in clear text; use https://")
            }
            seeds.append(address)
        }
        self.init(seeds, Transport(access), timeout, discoversNodes: discoversNodes)
    }

    /// Like `init(_:access:timeout:)` with an array, but takes the addresses as separate arguments.
    public init(
        _ addresses: String..., access: Access = Access(), timeout: Duration = .seconds(10)
    ) throws(StoreError) {
        try self.init(addresses, access: access, timeout: timeout)
    }

    /// Creates a client that shares its connections with other clients.
    package init(_ addresses: [ServerAddress], _ transport: Transport, _ timeout: Duration, discoversNodes: Bool = true)
    {
        let seeds = SeedRouter(addresses, SeedPolicy())
        self.init(HTTPConnection(transport, seeds, timeout: timeout, discoversNodes: discoversNodes))
    }

    package init(_ connection: some StoreConnection) {
        self.connection = connection
        timeout = connection.timeout
    }

    /// Returns a client that has a different timeout and shares this client's connections.
    /// - Throws: `StoreError` of the kind `invalid` unless `timeout` is greater than 0 and at most a day.
    public func withTimeout(_ timeout: Duration) throws(StoreError) -> StoreClient {
        try Arguments.check(timeout: timeout)
        return replacing(connection.with(timeout: timeout))
    }

    func replacing(_ connection: some StoreConnection) -> StoreClient {
        var client = StoreClient(connection)
        client.updateSerializer = updateSerializer
        client.bulkPace = bulkPace
        client.log = log
        return client
    }

    /// The key's value and version, or `nil` if it has no value.
    ///
    /// Cost: a round trip to the key's leader, which confirms its leadership with a majority of the replicas.
    /// - Throws: `StoreError` of the kinds `unavailable`, `invalid`, `refused` or `notThisStore`.
    public func get(_ key: String) async throws(StoreError) -> Entry? {
        try await connection.get(key)
    }

    /// The condition under which a write takes effect.
    public enum Condition: Hashable, Sendable {
        case always
        /// Only if the key has no value.
        case ifAbsent
        /// Only if this is the key's current version, as returned by a read or a write.
        case ifVersion(Version)
    }

    /// Writes a value and returns its version. On return, the value is on the disks of a write quorum.
    ///
    /// Cost: a round trip to the key's leader, one between nodes, and a sync of their disks.
    /// - Parameters:
    ///   - key: 1 to 480 bytes of UTF-8, none of them 0.
    ///   - value: up to 1 MiB unless the cluster is configured otherwise, and 64 MiB at most.
    ///   - ttl: the time to live, greater than 0 and at most 100 years. With `nil`, the value does not expire.
    ///   - condition: makes the write a compare-and-swap.
    /// - Throws: `StoreError` of the kind `conflict` if the condition does not hold, `notApplied` if the store could
    ///   not accept the write in time, `outcomeUnknown` if it may have been written, `invalid` (also if the value is
    ///   too large), `refused` or `notThisStore`.
    @discardableResult public func put(
        _ key: String, _ value: some Collection<UInt8>, ttl: Duration? = nil, _ condition: Condition = .always
    ) async throws(StoreError) -> Version {
        try await connection.put(key, Array(value), ttl.map { .ttl($0) } ?? .unlimited, condition)
    }

    /// Like `put`, with an expiry time instead of a TTL.
    /// - Parameter expiresAt: in milliseconds since 1970; 0 means never.
    package func put(_ key: Key, _ value: [UInt8], expiresAt: UInt64, _ condition: Condition) async throws(StoreError) {
        _ = try await connection.put(key.description, value, expiresAt == 0 ? .unlimited : .until(expiresAt), condition)
    }

    /// Deletes a key, which need not exist. If `version` is set, it must be the key's current version. Cost and errors
    /// are those of `put`.
    public func delete(_ key: String, ifVersion version: Version? = nil) async throws(StoreError) {
        try await connection.delete(key, version.map { .ifVersion($0) } ?? .always)
    }

    /// Adds to an integer and returns the new value. A key without a value counts as 0. The number is stored as decimal
    /// text.
    ///
    /// Cost and errors are those of `put`. It also throws `invalid` if the value is not a number, or the sum does not
    /// fit in 64 bits.
    @discardableResult public func increment(_ key: String, by amount: Int64 = 1) async throws(StoreError) -> Int64 {
        try await increment(key, by: amount, ttl: nil)
    }

    /// Like `increment(_:by:)`, but applies `ttl` if the key is absent or has expired. An existing value keeps its
    /// expiry, or stays without one.
    /// - Parameters:
    ///   - key: the counter's key.
    ///   - amount: the number to add, which may be negative.
    ///   - ttl: the time to live, greater than 0 and at most 100 years. With `nil`, a new value does not expire.
    /// - Throws: the errors of `increment(_:by:)`.
    @discardableResult public func increment(
        _ key: String, by amount: Int64 = 1, ttl: Duration?
    ) async throws(StoreError) -> Int64 {
        try await connection.increment(key, by: amount, ttl: ttl)
    }
}

/// A key with its value.
public struct Entry: Hashable, Sendable {
    /// The key. Keys that are equal as Swift strings can differ in their bytes, such as with precomposed and combining
    /// accents. Compare `key.utf8` if that can happen.
    public var key: String
    public var value: [UInt8]
    public var version: Version
    /// The expiry time in milliseconds since 1970; `nil` if the value does not expire.
    public var expiresAt: UInt64?

    public init(key: String, value: [UInt8], version: Version, expiresAt: UInt64? = nil) {
        self.key = key
        self.value = value
        self.version = version
        self.expiresAt = expiresAt
    }
}
