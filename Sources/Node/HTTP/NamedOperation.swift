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
        _ json: inout JSONScanner, upTo limit: Int, _ bodyLimits: BodyLimits
    ) throws(JSONError) -> [NamedOperation] {
        var items: [NamedOperation] = []
        try json.array { (json) throws(JSONError) in
            guard items.count < limit else { throw json.error("the list has more than \(limit) operations") }
            items.append(try NamedOperation(&json, bodyLimits))
        }
        return items
    }

    private init(_ json: inout JSONScanner, _ bodyLimits: BodyLimits) throws(JSONError) {
        let start = json.offset
        var name: String?
        var bytes: [UInt8]?
        var valueFields = ValueFields()
        var delta: Int64?
        var keepsExpiry: Bool = false
        try json.object { (field, json) throws(JSONError) in
            switch field {
            case "by": delta = try json.integer()
            case "op": name = try json.text()
            case "key": bytes = try json.string()
            default:
                if try valueFields.read(field, &json) { return }
                guard field == "keep_ttl" else {
                    throw json.error(
                        "unknown field \"\(field)\"; expected op, key, value, encoding, ttl, keep_ttl or by")
                }
                keepsExpiry = try json.boolean()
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
        if keepsExpiry, name != "put" || valueFields.ttl != nil {
            throw json.error("only a put without \"ttl\" accepts \"keep_ttl\"", at: start)
        }
        self.name = name
        self.key = key
        switch (name, value) {
        case ("increment", nil):
            operation = .increment(key, by: delta ?? 1, expiresAt: TimeToLive.expiry(valueFields.ttl))
        case ("get", nil): operation = .get(key)
        case ("delete", nil): operation = .delete(key, .none)
        case ("put", let value?):
            guard value.count <= bodyLimits.maximumValueBytes else {
                throw json.error(
                    "the value is too large: it has \(value.count) bytes, and the limit is \(bodyLimits.maximumValueBytes)",
                    at: start)
            }
            let expiry: UInt64 = keepsExpiry ? Operation.keptExpiry : TimeToLive.expiry(valueFields.ttl)
            operation = .put(key, value: value, expiresAt: expiry, .none)
        case ("put", nil): throw json.error("a put needs a value", at: start)
        case ("get", _), ("delete", _), ("increment", _):
            throw json.error("\"\(name)\" does not accept a value", at: start)
        default: throw json.error("op must be \"get\", \"put\", \"delete\" or \"increment\"", at: start)
        }
    }
}

extension JSONScanner {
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
