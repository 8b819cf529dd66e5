internal import Foundation
internal import KVDocuments
public import KVProtocols

/// A cluster's keys and their values.
///
///     let store = try StoreClient("127.0.0.1:8001", "127.0.0.1:8002")
///     try await store.put("greeting", "hello".utf8)
///     let entry = try await store.get("greeting")
///
/// Every call is linearizable: it sees all writes acknowledged before it began. It goes to the node that leads the key,
/// which the client learns from the controller's map and from answers. Calls that certainly had no effect are retried
/// until `timeout`; a write that may have taken effect is never repeated, and throws `StoreError` of the kind
/// `outcomeUnknown`.
///
/// Concurrent gets, and concurrent unconditional writes, share requests to their node. Each keeps its own outcome.
/// A lone call is sent at once, and none waits more than 10 ms for others.
///
/// Copies share connections, and any task may use them. Idle connections are closed with the last copy. A cancelled
/// task gets an error with the code `cancelled`; a write in progress has an unknown outcome then.
public struct StoreClient: Sendable {
    /// The timeout of one call, retries included. In a listing it applies to each page, in a batch to each 1000
    /// operations.
    public let timeout: Duration

    let transport: Transport
    let directory: Directory
    let combiner: CallCombiner

    /// Creates a client without connecting. The first call asks all addresses for the cluster map.
    /// - Parameters:
    ///   - addresses: of the controller or of nodes: `host:port`, `http://...` or `https://...`. One is enough to
    ///     begin; more keep the client working when that one is down. Without a scheme they are encrypted when `access`
    ///     has a token or an authority.
    ///   - access: the credentials for an encrypted cluster.
    ///   - timeout: above 0, up to a day.
    /// - Throws: `StoreError` of the kind `invalid` for a malformed address, no address, a timeout out of bounds, and a
    ///   token that would be sent over a network unencrypted.
    public init(
        _ addresses: [String], access: Access = Access(), timeout: Duration = .seconds(10)
    ) throws(StoreError) {
        try self.init(addresses, access: access, timeout: timeout, discoversNodes: true)
    }

    /// As above. If `discoversNodes` is `false`, the client connects only to `addresses`, never to the addresses in the
    /// cluster map.
    public init(
        _ addresses: [String], access: Access = Access(), timeout: Duration = .seconds(10), discoversNodes: Bool
    ) throws(StoreError) {
        guard timeout > .zero, timeout <= .seconds(86_400) else {
            throw StoreError(.invalid, "the timeout must be greater than 0 and at most 24 hours")
        }
        guard !addresses.isEmpty else { throw StoreError(.invalid, "at least one address is required") }
        var given: [ServerAddress] = []
        for text in addresses {
            let address = try ServerAddress(text, isEncrypted: access.isForEncryption)
            guard access.mayBeSent(to: address) else {
                throw StoreError(.invalid, "cannot send the token to \(address) in clear text; use https://")
            }
            given.append(address)
        }
        self.init(given, Transport(access, timeout: timeout), timeout, discoversNodes: discoversNodes)
    }

    /// As above, with the addresses as separate arguments.
    public init(
        _ addresses: String..., access: Access = Access(), timeout: Duration = .seconds(10)
    ) throws(StoreError) {
        try self.init(addresses, access: access, timeout: timeout)
    }

    /// Creates a client that shares its connections with others.
    package init(_ addresses: [ServerAddress], _ transport: Transport, _ timeout: Duration, discoversNodes: Bool = true)
    {
        directory = Directory(addresses, discoversNodes: discoversNodes)
        combiner = CallCombiner(transport)
        self.transport = transport
        self.timeout = timeout
    }

    /// The key's value and version; `nil` when it has no value.
    ///
    /// Cost: a round trip to the node that leads the key, which asks a majority whether it still does.
    /// - Throws: `StoreError` of the kinds `unavailable`, `invalid`, `refused` or `notThisStore`.
    public func get(_ key: String) async throws(StoreError) -> Entry? {
        let place = try Request.key(key)
        var request = Request(.get, Request.path(key), key: place, headers: [("accept", Reply.rawType)])
        request.operation = .get(key)
        return try await call(request, combined: { .some($0.entry) }) { reply throws(StoreError) in
            try reply.unlessAbsent { () throws(StoreError) in
                try reply.expect(200, type: Reply.rawType)
                return Entry(
                    key: key, value: reply.answer.body, version: try reply.version(), expiresAt: try reply.expiry())
            }
        }
    }

    /// The condition under which a write takes effect.
    public enum Condition: Hashable, Sendable {
        case always
        /// Only if the key has no value.
        case ifAbsent
        /// Only if this is the key's version, as a read or a write returned it.
        case ifVersion(Version)

        var headers: [(String, String)] {
            switch self {
            case .always: []
            case .ifAbsent: [("if-none-match", "*")]
            case .ifVersion(let version): [("if-match", "\"\(version)\"")]
            }
        }
    }

    /// Writes a value and returns its version. The value is then on the disks of a write quorum.
    ///
    /// Cost: a round trip to the node that leads the key, one between nodes, and a sync of their disks.
    /// - Parameters:
    ///   - key: 1 to 480 bytes of UTF-8, none of them 0.
    ///   - value: up to 1 MiB unless the cluster is configured otherwise, and 64 MiB at most.
    ///   - ttl: the time to live, above 0, up to a hundred years. `nil`: the value doesn't expire.
    /// - Throws: `StoreError` of the kind `conflict` when the condition does not hold, `notApplied` when the store
    ///   could not take the write in time, `outcomeUnknown` when it may have been written, `invalid`, also when the
    ///   value is too large, `refused` or `notThisStore`.
    @discardableResult public func put(
        _ key: String, _ value: some Collection<UInt8>, ttl: Duration? = nil, _ condition: Condition = .always
    ) async throws(StoreError) -> Version {
        let place = try Request.key(key)
        var query: [(String, String)] = []
        if let ttl { query.append(("ttl", String(try Request.seconds(ttl)))) }
        let bytes: [UInt8] = try Request.value(value)
        var request = Request(
            .put, Request.path(key), query, key: place,
            headers: [("content-type", Reply.rawType)] + condition.headers, body: bytes, isWrite: true)
        if condition == .always { request.operation = .put(key, bytes, ttl: ttl) }
        return try await call(request, combined: \.version) { reply throws(StoreError) in try reply.written(key).version
        }
    }

    /// Deletes a key, which need not have a value. Cost and errors are those of `put`.
    public func delete(_ key: String, ifVersion version: Version? = nil) async throws(StoreError) {
        let place = try Request.key(key)
        let condition: Condition = version.map { .ifVersion($0) } ?? .always
        var request = Request(.delete, Request.path(key), key: place, headers: condition.headers, isWrite: true)
        if version == nil { request.operation = .delete(key) }
        try await call(request, combined: { _ in () }) { reply throws(StoreError) in try reply.expect(204) }
    }

    /// Adds to an integer and returns the sum. A key without a value counts as 0; the number is stored as decimal text.
    ///
    /// Cost and errors are those of `put`; `invalid` also when the value is no number, or the sum does not fit 64 bits.
    @discardableResult public func increment(_ key: String, by amount: Int64 = 1) async throws(StoreError) -> Int64 {
        try await increment(key, by: amount, ttl: nil)
    }

    /// Like `increment(_:by:)`, and sets the expiry if the key is absent or has expired. An existing value keeps its
    /// expiry, or stays without one.
    /// - Parameter ttl: the time to live, above 0, up to a hundred years. `nil`: a new value does not expire.
    /// - Throws: also `notApplied` with the code `upgrade_unfinished` while the cluster does not support `ttl` yet.
    @discardableResult public func increment(
        _ key: String, by amount: Int64 = 1, ttl: Duration?
    ) async throws(StoreError) -> Int64 {
        var fields = "\"by\":\(amount)"
        if let ttl { fields += ",\"ttl\":\(try Request.seconds(ttl))" }
        let place = try Request.key(key)
        var request = Request(
            .post, Request.path(key) + "/increment", key: place, headers: [("content-type", Reply.jsonType)],
            body: Array("{\(fields)}".utf8), isWrite: true)
        request.operation = .increment(key, by: amount, ttl: ttl)
        return try await call(request, combined: \.number) { reply throws(StoreError) in
            guard let sum = try reply.written(key).value.flatMap({ Int64($0) }) else { throw reply.isForeign() }
            return sum
        }
    }
}

/// A key with its value.
public struct Entry: Hashable, Sendable {
    /// Keys that are equal as Swift strings can differ in their bytes, for instance where an accent is a character of
    /// its own: compare `key.utf8` where that can happen.
    public var key: String
    public var value: [UInt8]
    public var version: Version
    /// In milliseconds since 1970; `nil` when the value doesn't expire.
    public var expiresAt: UInt64?

    public init(key: String, value: [UInt8], version: Version, expiresAt: UInt64? = nil) {
        self.key = key
        self.value = value
        self.version = version
        self.expiresAt = expiresAt
    }
}
