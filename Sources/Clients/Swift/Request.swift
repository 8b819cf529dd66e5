internal import Foundation
internal import KVProtocols

/// A call's request to the store, independent of the server that gets it.
struct Request: Sendable {
    /// The longest value that any cluster can be configured to accept.
    static let longestValue = 64 << 20
    /// A hundred years in seconds.
    private static let longestTTL = 3_153_600_000.0
    /// The values that servers accept as `timeout`, in milliseconds.
    private static let timeouts = 1...60_000

    var method: Transport.Method
    var path: String
    var query: [(String, String)]
    /// The key that decides which node is asked.
    var key: Key?
    var headers: [(String, String)]
    var body: [UInt8]?
    var isWrite: Bool
    /// Whether the request tells the server its timeout.
    var isTimed: Bool
    /// The same call as an operation of a batch, if it can share a request with other calls.
    var operation: BatchOperation?

    init(
        _ method: Transport.Method, _ path: String, _ query: [(String, String)] = [], key: Key? = nil,
        headers: [(String, String)] = [], body: [UInt8]? = nil, isWrite: Bool = false, isTimed: Bool = true
    ) {
        self.method = method
        self.path = path
        self.query = query
        self.key = key
        self.headers = headers
        self.body = body
        self.isWrite = isWrite
        self.isTimed = isTimed
    }

    /// The path and query for a request with this timeout.
    func target(within limit: Duration) -> String {
        var query = query
        if isTimed {
            // The server's timeout is a little shorter, so that its answer arrives before the client gives up.
            let most = Int(min(Request.milliseconds(limit) * 0.9, Double(Request.timeouts.upperBound)))
            query.append(("timeout", String(max(Request.timeouts.lowerBound, most))))
        }
        let pairs = query.map { "\($0)=\($1.percentEncoded)" }
        return pairs.isEmpty ? path : path + "?" + pairs.joined(separator: "&")
    }

    static func path(_ key: String) -> String { "/kv/\(key.percentEncoded)" }

    static func key(_ text: String) throws(StoreError) -> Key {
        do {
            return try Key(text)
        } catch {
            throw StoreError(.invalid, error.description, code: "bad_key")
        }
    }

    static func value(_ value: some Collection<UInt8>) throws(StoreError) -> [UInt8] {
        let bytes = Array(value)
        guard bytes.count <= longestValue else {
            throw StoreError(.invalid, "the value exceeds the maximum size of 64 MiB", code: "value_too_large")
        }
        return bytes
    }

    static func json(_ document: some Encodable) throws(StoreError) -> [UInt8] {
        do { return Array(try JSONEncoder().encode(document)) } catch { throw StoreError(.invalid, "\(error)") }
    }

    static func seconds(_ ttl: Duration) throws(StoreError) -> Double {
        let seconds = milliseconds(ttl) / 1_000
        guard seconds > 0, seconds <= longestTTL else {
            throw StoreError(.invalid, "the TTL must be greater than 0 and at most 100 years")
        }
        return seconds
    }

    private static func milliseconds(_ duration: Duration) -> Double { duration / .milliseconds(1) }
}
