/// The parameters of a request's query, checked strictly: an unknown or repeated name is an error, never ignored.
package struct QueryParameters: Sendable {
    private var parameters: [(name: String, value: [UInt8])] = []

    /// Decodes `query`, the part after the `?`. `allowed` are the names that the route accepts.
    package init(_ query: Substring?, allowed: [String]) throws(Problem) {
        guard let query, !query.isEmpty else { return }
        for pair in query.utf8.split(separator: UInt8(ascii: "&")) {
            let equals = pair.firstIndex(of: UInt8(ascii: "="))
            guard let name = percentDecoded(Substring(pair[..<(equals ?? pair.endIndex)]).utf8, plusIsSpace: true),
                let value = percentDecoded(
                    Substring(equals.map { pair[pair.index(after: $0)...] } ?? pair[pair.endIndex...]).utf8,
                    plusIsSpace: true)
            else {
                throw .badRequest(
                    "bad_query",
                    "the query contains a '%' that is not followed by two hexadecimal digits; encode '%' as %25")
            }
            try add(String(decoding: name, as: UTF8.self), value, allowed)
        }
    }

    private mutating func add(_ name: String, _ value: [UInt8], _ allowed: [String]) throws(Problem) {
        guard allowed.contains(name) else {
            let accepted = allowed.isEmpty ? "no parameters" : allowed.joined(separator: ", ")
            throw .badRequest(
                "unknown_parameter", "the parameter \"\(name.prefix(64))\" is unknown; this path accepts \(accepted)")
        }
        guard !parameters.contains(where: { $0.name == name }) else {
            throw .badRequest("duplicate_parameter", "the parameter \"\(name)\" appears twice")
        }
        parameters.append((name, value))
    }

    /// Removes the first parameter `key` from a query, and returns its value without decoding it.
    package static func removeKey(from query: inout Substring?) -> Substring? {
        var pairs: [Substring] = query?.utf8.split(separator: UInt8(ascii: "&")).map { Substring($0) } ?? []
        guard let index = pairs.firstIndex(where: { $0.utf8.starts(with: "key=".utf8) }) else { return nil }
        let value = Substring(pairs.remove(at: index).utf8.dropFirst("key=".utf8.count))
        query = pairs.count > 1 ? pairs.joined(separator: "&")[...] : pairs.first
        return value
    }

    /// The meaning of a Boolean parameter's value, in any letter case; `nil` if it is invalid.
    package static func boolean(spelled text: String) -> Bool? {
        switch text.lowercased() {
        case "true", "1", "": true
        case "false", "0": false
        default: nil
        }
    }

    package var isEmpty: Bool { parameters.isEmpty }

    package func bytes(_ name: String) -> [UInt8]? {
        parameters.first { $0.name == name }?.value
    }

    package func text(_ name: String) throws(Problem) -> String? {
        guard let bytes = bytes(name) else { return nil }
        guard let text = String(validating: bytes, as: UTF8.self) else {
            throw .badRequest("bad_parameter", "the parameter \"\(name)\" is not valid UTF-8")
        }
        return text
    }

    package func integer(_ name: String, in range: ClosedRange<Int>) throws(Problem) -> Int? {
        guard let bytes = bytes(name) else { return nil }
        guard let value = Int(String(decoding: bytes, as: UTF8.self)), range.contains(value) else {
            throw .badRequest(
                "bad_parameter",
                "the parameter \"\(name)\" must be an integer from \(range.lowerBound) to \(range.upperBound)")
        }
        return value
    }

    package func boolean(_ name: String) throws(Problem) -> Bool? {
        guard let bytes = bytes(name) else { return nil }
        guard let value = Self.boolean(spelled: String(decoding: bytes, as: UTF8.self)) else {
            throw .badRequest("bad_parameter", "the parameter \"\(name)\" must be true or false")
        }
        return value
    }
}
