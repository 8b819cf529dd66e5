internal import HTTPTypes
internal import KVHTTP
internal import KVNode
internal import KVProtocols
internal import KVService

/// The result of one read of a key or a page, which any number of waiting reads share.
struct Observation: Sendable {
    /// The part of a result that decides whether a waiting read wakes.
    struct Fingerprint: Equatable, Sendable {
        /// A hash of the value or the page.
        var content: UInt64 = 0
        /// The key's version; `nil` for an absent key, and for a page.
        var version: Version?
    }

    var fingerprint = Fingerprint()
    /// The entity tag without its quotes and suffixes; `nil` for an absent key.
    var tag: String?
    /// When the first of the keys expires, in milliseconds since 1970; `nil` if none does.
    var expiresAt: UInt64?
    /// `nil` for an absent key.
    var response: PreparedResponse?

    static let absent = Observation()

    /// Whether a client with these tags has this result. A client without a tag has no value, like an absent key.
    func matches(_ tags: [Substring]) -> Bool { tag.map { tags.contains($0[...]) } ?? tags.isEmpty }

    /// Whether this result is news to a client that has `earlier`. A new version alone is not, because a session's
    /// renewal or a failover can cause it.
    /// - Parameter newestWrite: the newest version that the watch has reported.
    func differs(from earlier: Fingerprint, newestWrite: Version) -> Bool {
        guard fingerprint != earlier else { return false }
        guard fingerprint.content == earlier.content, let old = earlier.version, let new = fingerprint.version else {
            return true
        }
        // The second test finds writes from before the watch began: only keys that expire are renewed, and a failover
        // changes the ballot.
        return newestWrite > old || expiresAt == nil && new.ballot == old.ballot
    }
}

extension Observation {
    init(_ record: Record, response: PreparedResponse) {
        var hash = SipHash(key0: 0, key1: 0)
        hash.absorb(record.value ?? [])
        self.init(
            fingerprint: Fingerprint(content: hash.finish(), version: record.version), tag: "\(record.version)",
            expiresAt: record.expiresAt == 0 ? nil : record.expiresAt, response: response)
    }

    init(_ listing: Listing, hash: UInt64, response: PreparedResponse) {
        self.init(
            fingerprint: Fingerprint(content: hash), tag: Self.tag(of: hash),
            expiresAt: listing.entries.lazy.map(\.record.expiresAt).filter { $0 != 0 }.min(), response: response)
    }

    /// The hash as 16 hexadecimal digits.
    static func tag(of hash: UInt64) -> String {
        String(unsafeUninitializedCapacity: 16) { digits in
            for index in 0..<16 {
                let digit = UInt8(hash >> (60 - 4 * index) & 15)
                digits[index] = digit < 10 ? UInt8(ascii: "0") + digit : UInt8(ascii: "a") + digit - 10
            }
            return 16
        }
    }

    /// The tags of an `If-None-Match` field, without the parts that do not depend on the result: `W/`, the quotes, and
    /// suffixes such as `-json`, or the `-gzip` that Apache appends.
    static func tags(in field: String?) -> [Substring] {
        (field ?? "").split(separator: ",").compactMap { item in
            var tag: Substring = item.drop { $0 == " " || $0 == "\t" }
            if tag.hasPrefix("W/") { tag.removeFirst(2) }
            tag = tag.drop { $0 == "\"" }.prefix { $0 != "\"" && $0 != "-" && $0 != " " }
            return tag.isEmpty ? nil : tag
        }
    }
}

extension PreparedResponse {
    /// The 304 that corresponds to this response.
    var notModified: PreparedResponse {
        var response: PreparedResponse = self
        (response.status, response.contentType, response.body) = (.notModified, nil, [])
        return response
    }
}
