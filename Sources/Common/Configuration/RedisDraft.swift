/// One of a node's Redis listeners during validation. An invalid setting is `nil`, and its problem has been reported.
struct RedisDraft {
    let listen: Located<NetworkAddress>?
    let advertise: Located<NetworkAddress>?
    private let database: Located<String>?
    private let timeout: Located<Int>?

    /// The names of the listener's settings in the JSON configuration.
    static let keys = ["listen", "advertise", "database", "timeout_ms"]
    static let maximumListeners = 16
    /// The lowest `max_value_bytes` with which a node can have a Redis listener. Redis collections are stored in pages.
    /// Each page is one value, and must fit within that limit.
    static let minimumValueBytes = 65_536
    static let defaultScriptTimeoutMilliseconds: Int = 5_000

    /// Reads the node's `redis` array, and reports invalid entries.
    static func readAll(in fields: Fields, _ problems: inout ProblemLog) -> [RedisDraft] {
        guard let json = fields.jsonNode("redis") else { return [] }
        let path = fields.path(of: "redis")
        guard case .array(let list) = json.value else {
            problems.report(
                path, #"expected an array such as [{"listen": "127.0.0.1:6379"}], found \#(json.typeDescription)"#,
                at: json.origin
            )
            return []
        }
        guard list.count <= maximumListeners else {
            problems.report(
                path, "expected at most \(maximumListeners) listeners, found \(list.count)", at: json.origin)
            return []
        }
        return list.enumerated().compactMap { index, element in
            Fields(element, path: "\(path)[\(index)]", knownNames: keys, log: &problems).map {
                RedisDraft($0, &problems)
            }
        }
    }

    private init(_ fields: Fields, _ problems: inout ProblemLog) {
        listen = ServerDraft.readListenAddress("listen", fields, &problems)
        advertise = ServerDraft.readAdvertisedAddress("advertise", defaultingTo: listen, "listen", fields, &problems)
        database = Self.readDatabase(fields, &problems)
        timeout = fields.integer("timeout_ms", in: 100...60_000, default: 1_500, &problems)
    }

    /// The listener's configuration; `nil` if any of its settings is invalid.
    var value: RedisConfiguration? {
        guard let listen, let advertise, let database, let timeout else { return nil }
        return RedisConfiguration(
            listen: listen.value, advertise: advertise.value, database: database.value,
            timeout: .milliseconds(timeout.value))
    }

    private static func readDatabase(_ fields: Fields, _ problems: inout ProblemLog) -> Located<String>? {
        guard fields.jsonNode("database") != nil else { return fields.defaulted("database", "redis") }
        return fields.parsed("database", expected: "1 to 32 characters of a-z 0-9 _ -", &problems) { text in
            let hasValidCharacters = text.utf8.allSatisfy { "abcdefghijklmnopqrstuvwxyz0123456789_-".utf8.contains($0) }
            return hasValidCharacters && 1...32 ~= text.utf8.count ? text : nil
        }
    }
}
