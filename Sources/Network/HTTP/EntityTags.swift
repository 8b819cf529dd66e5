package import KVProtocols

/// The value of `If-Match` or `If-None-Match`.
///
/// A stored value has two representations, JSON and raw, which must not share a strong tag (RFC 9110, 8.8.1). The tag
/// of the raw representation is the key's version, which is also the tag in responses to writes and in 412 responses.
/// The tag of the JSON representation is the version followed by `-json`.
package enum EntityTags: Hashable, Sendable {
    /// The field is `*`.
    case any
    /// The tags that are versions. Other tags cannot match, and are omitted.
    case versions(strong: [Version], weak: [Version])

    /// The representation of a stored value that a tag belongs to.
    package enum Form: Sendable {
        case json, raw
    }

    /// - Parameter form: accepts only tags of this form; `nil` accepts both.
    /// - Throws: 400 when the list breaks RFC 9110's syntax.
    package init(_ field: String, only form: Form? = nil) throws(Problem) {
        if field == "*" {
            self = .any
            return
        }
        var strong: [Version] = []
        var weak: [Version] = []
        for item in field.split(separator: ",") {
            var tag = item.drop { $0 == " " || $0 == "\t" }
            while tag.last == " " || tag.last == "\t" { tag.removeLast() }
            if tag.isEmpty { continue }
            let isWeak = tag.hasPrefix("W/")
            if isWeak { tag.removeFirst(2) }
            let isQuoted: Bool = tag.count >= 2 && tag.first == "\"" && tag.last == "\""
            var text: Substring = isQuoted ? tag.dropFirst().dropLast() : tag
            // Clients take a bare version from a JSON response.
            guard isQuoted ? !text.contains("\"") : !isWeak && Version(text) != nil else {
                throw .badRequest("bad_condition", "the entity tag is invalid; use a version in double quotes, or *")
            }
            let isJSON = text.hasASCIISuffix(Version.jsonTagSuffix)
            if isJSON { text.removeLast(Version.jsonTagSuffix.utf8CodeUnitCount) }
            guard form == nil || isJSON == (form == .json), let version = Version(text) else { continue }
            if isWeak { weak.append(version) } else { strong.append(version) }
        }
        self = .versions(strong: strong, weak: weak)
    }

    /// The weak comparison that `If-None-Match` uses: both weak and strong tags can match.
    package func matchesWeakly(_ version: Version) -> Bool {
        switch self {
        case .any: true
        case .versions(let strong, let weak): strong.contains(version) || weak.contains(version)
        }
    }

    /// Whether the list contains the version only as a weak tag, which `matchesStrongly` does not accept.
    package func matchesOnlyWeakly(_ version: Version) -> Bool {
        if case .versions(let strong, let weak) = self {
            !strong.contains(version) && weak.contains(version)
        } else {
            false
        }
    }

    /// The strong comparison that `If-Match` uses: a weak tag never matches.
    package func matchesStrongly(_ version: Version) -> Bool {
        switch self {
        case .any: true
        case .versions(let strong, _): strong.contains(version)
        }
    }
}

extension Version {
    /// The suffix that follows the version in the entity tag of a JSON response.
    static let jsonTagSuffix: StaticString = "-json"

    /// The version as in the `ETag` field: its text form in double quotes.
    package var entityTag: String { "\"\(ballot.counter).\(ballot.node.rawValue).\(sequence)\"" }
}
