import KVJSON
import KVProtocols
import KVSystem

/// One entry of an export file. The format is detected from the entry's own fields, so entries that were extracted from
/// an export with jq can also be imported.
struct ExportRecord {
    enum Format { case kv, etcd, consul }

    /// The longest TTL that the HTTP API accepts, minus a day for clock skew.
    private static let maximumTTLMilliseconds: UInt64 = (100 * 365 - 1) * 86_400_000
    /// The years 2001 to 2096 in microseconds and in nanoseconds.
    private static let timesInSmallerUnits: [Range<Int64>] = [1_000_000, 1_000_000_000].map {
        1_000_000_000 * $0..<4_000_000_000 * $0
    }

    private(set) var format: Format?
    private var key: [UInt8]?
    private(set) var value: [UInt8]?
    private(set) var encoding: String?
    /// The expiry time in milliseconds since 1970; 0 if the entry has none.
    private var expiresAt: UInt64 = 0
    private(set) var consulFlags: Double = 0
    private(set) var hasEtcdLease = false
    /// The fields `namespace` and `partition` of Consul Enterprise, unless they have their default value.
    private var consulScopes: [String: [UInt8]] = [:]
    private var fieldError: String?

    var hasKey: Bool { key != nil }
    var decodedKey: [UInt8]? { format == .etcd ? key.flatMap(Base64.decode) : key }

    /// The partition and the namespace; `nil` unless the entry is from Consul.
    var consulScope: [String: [UInt8]]? { format == .consul || !consulScopes.isEmpty ? consulScopes : nil }

    /// Parses the next JSON object.
    /// - Parameter format: the format to assume if no field identifies the format.
    init(_ json: inout JSONScanner, assuming format: Format?) throws(JSONError) {
        self.format = format
        try json.object { (name, json) throws(JSONError) in
            if name == "flags" { self.format = .consul }
            if json.acceptNull() { return }
            let start = json
            do throws(JSONError) {
                try readField(name, &json)
            } catch {
                // Skip the field, because a value of the wrong type fails only this entry. If the error was a syntax
                // error, skipping throws it again.
                json = start
                _ = try json.skipValue()
                fieldError = "the field \"\(name.prefix(64))\" is invalid: \(error.message)"
            }
        }
    }

    /// Converts the record into an entry to import, or into a failure that names the entry's `number` and `line`.
    /// - Parameter leaseExpiry: the expiry time for keys with an etcd lease.
    func item(number: Int, line: Int, leaseExpiry: UInt64, now: UInt64) -> ImportItem {
        let decodedKey: [UInt8]? = decodedKey
        func failure(_ reason: String) -> ImportItem {
            .failure("\(ImportReport.quoted(decodedKey ?? key ?? [])) (entry \(number), line \(line)): \(reason)")
        }
        if let fieldError { return failure(fieldError) }
        guard let decodedKey else { return failure(hasKey ? "the key is not valid base64" : "it has no key") }
        guard encoding == nil || encoding == "base64" else { return failure("the encoding must be \"base64\"") }
        // etcd omits empty values.
        guard value != nil || format == .etcd || format == .consul else { return failure("it has no value") }
        guard let bytes = format == .kv && encoding == nil ? value : Base64.decode(value ?? []) else {
            return failure("the value is not valid base64")
        }
        let (expiry, latestExpiry) = (hasEtcdLease ? leaseExpiry : expiresAt, now + Self.maximumTTLMilliseconds)
        do throws(KeyError) {
            let key = try Key(validating: decodedKey)
            return .entry(
                ImportEntry(key: key, value: bytes, expiresAt: min(expiry, latestExpiry)),
                warning: expiry > latestExpiry ? "its TTL is shortened to the limit of 100 years" : nil)
        } catch {
            return failure(error.description)
        }
    }

    private mutating func readField(_ name: String, _ json: inout JSONScanner) throws(JSONError) {
        switch name {
        case "key": key = try json.string()
        case "value": value = try json.string()
        case "encoding": encoding = String(decoding: try json.string(), as: UTF8.self)
        case "expires_at":
            let time = try json.integer()
            // Read as milliseconds, a time in seconds would have passed, and one in a smaller unit would never come.
            guard time >= 100_000_000_000, !Self.timesInSmallerUnits.contains(where: { $0.contains(time) }) else {
                throw json.error("expected milliseconds since 1970")
            }
            expiresAt = UInt64(time)
        case "flags": consulFlags = try json.double()
        case "namespace", "partition":
            let scope: [UInt8] = try json.string()
            if !scope.isEmpty, scope != Array("default".utf8) { consulScopes[name] = scope }
        case "lease": hasEtcdLease = try json.double() != 0
        case "create_revision", "mod_revision":
            format = .etcd
            _ = try json.skipValue()
        case "version": _ = try json.skipValue()
        default: throw json.error("no supported format has it")
        }
    }
}
