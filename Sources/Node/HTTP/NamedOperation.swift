internal import HTTPTypes
internal import KVHTTP
internal import KVNode
internal import KVOperations
internal import KVProtocols
internal import KVService

/// An operation from the JSON body of `/batch` or `/txn`. It keeps the `op` field (`name`) and the key, because the
/// response repeats both in the operation's result.
struct NamedOperation: Sendable {
    let name: String
    let key: Key
    let operation: Operation

    static func parseList(
        _ json: inout JSONScanner, upTo limit: Int, _ bodyLimits: BodyLimits, for service: KeyService
    ) throws(JSONError) -> [NamedOperation] {
        var items: [NamedOperation] = []
        try json.array { (json) throws(JSONError) in
            guard items.count < limit else { throw json.error("the list has more than \(limit) operations") }
            items.append(try NamedOperation(&json, bodyLimits, for: service))
        }
        return items
    }

    private init(_ json: inout JSONScanner, _ bodyLimits: BodyLimits, for service: KeyService) throws(JSONError) {
        let start = json.offset
        var name: String?
        var bytes: [UInt8]?
        var valueFields = ValueFields()
        var delta: Int64?
        var options = WriteOptions()
        try json.object { (field, json) throws(JSONError) in
            switch field {
            case "by": delta = try json.integer()
            case "op": name = try json.text()
            case "key": bytes = try json.string()
            default:
                if try valueFields.read(field, &json) { return }
                if try options.read(field, &json) { return }
                throw json.error(
                    "unknown field \"\(field)\"; expected op, key, value, encoding, ttl, keep_ttl, expires_at, "
                        + "if_version, if_absent or by")
            }
        }
        guard let name, let bytes else { throw json.error("an operation needs \"op\" and \"key\"", at: start) }
        let key = try json.key(bytes, at: start)
        let value = try valueFields.value(&json)
        guard delta == nil || name == "increment" else {
            throw json.error("only an increment accepts \"by\"", at: start)
        }
        if valueFields.ttl != nil, name == "get" || name == "delete" {
            throw json.error("only a put or an increment accepts \"ttl\"", at: start)
        }
        if let problem = options.problem(for: name, hasTTL: valueFields.ttl != nil) {
            throw json.error(problem, at: start)
        }
        self.name = name
        self.key = key
        switch (name, value) {
        case ("increment", nil):
            operation = .increment(key, by: delta ?? 1, expiresAt: service.expiry(ttl: valueFields.ttl))
        case ("get", nil): operation = .get(key)
        case ("delete", nil): operation = .delete(key, options.condition)
        case ("put", let value?):
            guard value.count <= bodyLimits.maximumValueBytes else {
                throw json.error(
                    "the value is too large: it has \(value.count) bytes, and the limit is \(bodyLimits.maximumValueBytes)",
                    at: start)
            }
            let expiry: UInt64 = options.expiry ?? service.expiry(ttl: valueFields.ttl)
            operation = .put(key, value: value, expiresAt: expiry, options.condition)
        case ("put", nil): throw json.error("a put needs a value", at: start)
        case ("get", _), ("delete", _), ("increment", _):
            throw json.error("\"\(name)\" does not accept a value", at: start)
        default: throw json.error("op must be \"get\", \"put\", \"delete\" or \"increment\"", at: start)
        }
    }
}

/// The fields of an operation that only some writes accept.
private struct WriteOptions {
    private var keepsExpiry: Bool = false
    private var expiresAt: UInt64?
    private var version: Version?
    private var mustBeAbsent: Bool = false

    var expiry: UInt64? { keepsExpiry ? Operation.keptExpiry : expiresAt }
    var condition: Condition { version.map { .version([$0]) } ?? (mustBeAbsent ? .absent : .none) }

    /// Returns `false` if `name` is not one of these fields.
    mutating func read(_ name: String, _ json: inout JSONScanner) throws(JSONError) -> Bool {
        let start: Int = json.offset
        switch name {
        case "keep_ttl": keepsExpiry = try json.boolean()
        case "if_absent": mustBeAbsent = try json.boolean()
        case "if_version": version = try json.version()
        case "expires_at":
            let time = UInt64(clamping: try json.integer())
            if let problem = KeyRequest.problem(withExpiry: time) { throw json.error(problem, at: start) }
            expiresAt = time
        default: return false
        }
        return true
    }

    func problem(for operation: String, hasTTL: Bool) -> String? {
        if keepsExpiry, operation != "put" || hasTTL { return "only a put without \"ttl\" accepts \"keep_ttl\"" }
        if expiresAt != nil, operation != "put" || hasTTL || keepsExpiry {
            return "only a put without \"ttl\" or \"keep_ttl\" accepts \"expires_at\""
        }
        if mustBeAbsent, operation != "put" || version != nil {
            return "only a put without \"if_version\" accepts \"if_absent\""
        }
        if version != nil, operation != "put", operation != "delete" {
            return "only a put or a delete accepts \"if_version\""
        }
        return nil
    }
}

extension JSONScanner {
    mutating func version() throws(JSONError) -> Version {
        let start: Int = offset
        if let version = Version(try text()) { return version }
        throw error("the version is invalid; use the \"version\" field of a response", at: start)
    }

    func key(_ bytes: [UInt8], at start: Int) throws(JSONError) -> Key {
        do {
            return try Key(validating: bytes)
        } catch {
            throw self.error(error.description, at: start)
        }
    }
}

extension JSONWriter {
    /// Writes the result of one operation of a batch or transaction. If `getResult` throws a `Problem`, the problem is
    /// written as the result.
    mutating func result(
        of item: NamedOperation, index: Int? = nil, leader: String? = nil,
        _ getResult: () throws(Problem) -> OperationResult
    ) {
        beginObject()
        if let index {
            name("index")
            integer(index)
        }
        if let leader {
            name("leader")
            string(leader)
        }
        name("op")
        string(item.name)
        name("key")
        string(utf8: item.key.bytes)
        do throws(Problem) {
            switch try StatusMapping.success(of: getResult(), to: item.operation) {
            case .value(let record):
                name("status")
                integer(200)
                self.record(record, withValue: true)
            case .nothingToDelete:
                name("status")
                integer(204)
            case .written(let status, let version, let acks, let required, let value):
                name("status")
                if case .delete = item.operation { integer(204) } else { integer(status.code) }
                writeResultFields(version, acks: acks, required: required, value: value)
            }
        } catch {
            error.write(to: &self, requestID: nil)
        }
        endObject()
    }
}
