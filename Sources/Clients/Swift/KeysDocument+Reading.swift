package import KVDocuments
internal import KVJSON

extension KeysDocument {
    /// Parses a page of a listing, or returns `nil` if it is malformed. `JSONDecoder` would take longer than the
    /// cluster takes to list the page.
    package init?(json bytes: [UInt8]) {
        self.init(keys: [], prefixes: [], nextCursor: nil, incomplete: [])
        var missing: Set<String> = ["keys", "prefixes", "incomplete"]
        let isValid: Bool = bytes.withUnsafeBytes { bytes in
            var json = JSONScanner(bytes)
            do throws(JSONError) {
                try json.object { (name, json) throws(JSONError) in
                    missing.remove(name)
                    try read(name, &json)
                }
                try json.finish()
            } catch {
                return false
            }
            return missing.isEmpty
        }
        guard isValid else { return nil }
    }

    private mutating func read(_ name: String, _ json: inout JSONScanner) throws(JSONError) {
        switch name {
        case "keys": try json.array { (json) throws(JSONError) in keys.append(try Self.entry(&json)) }
        case "prefixes": try json.array { (json) throws(JSONError) in prefixes.append(try json.text()) }
        case "incomplete":
            try json.array { (json) throws(JSONError) in incomplete.append(Int(clamping: try json.integer())) }
        case "next_cursor": nextCursor = json.acceptNull() ? nil : try json.text()
        case "scanned": scanned = Int(clamping: try json.integer())
        default: _ = try json.skipValue()
        }
    }

    private static func entry(_ json: inout JSONScanner) throws(JSONError) -> EntryDocument {
        var entry = EntryDocument(key: "", value: nil, encoding: nil, version: "", expiresAt: nil)
        try json.object { (name, json) throws(JSONError) in
            switch name {
            case "key": entry.key = try json.text()
            case "version": entry.version = try json.text()
            case "value": entry.value = try json.text()
            case "encoding": entry.encoding = try json.text()
            case "size": entry.size = Int(clamping: try json.integer())
            case "expires_at": entry.expiresAt = UInt64(try json.numberText())
            default: _ = try json.skipValue()
            }
        }
        guard !entry.key.isEmpty, !entry.version.isEmpty else { throw json.error("a key or its version is missing") }
        return entry
    }
}
