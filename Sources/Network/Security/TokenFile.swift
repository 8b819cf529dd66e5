internal import FoundationEssentials
import KVEssentials
package import KVProtocols

/// `tokens.json` in the security directory, which lists the tokens and their permissions. It holds only hashes, from
/// which no token can be derived.
public struct TokenFile: Sendable {
    public struct Entry: Codable, Hashable, Sendable {
        public var name: String
        /// The SHA-256 hash of the whole token, in hexadecimal digits.
        public var sha256: String
        /// Never `.metrics`, which is stored as `.read` with a reserved prefix.
        public var rights: Grant.Rights
        /// The key prefix to which the token is restricted, if any.
        public var prefix: String?

        public init(_ token: AccessToken, name: String, rights: Grant.Rights, prefix: String?) {
            self.name = name
            self.rights = max(rights, .read)
            self.prefix = rights == .metrics ? TokenLedger.Token.metricsPrefix : prefix
            sha256 = AccessToken.hexadecimalHash(token.text)
        }
    }

    private struct Content: Codable {
        var tokens: [Entry]
        var revoked: [String]?
        var changed: UInt64?
    }

    public internal(set) var entries: [Entry]
    /// The fingerprints of the tokens that were removed or replaced.
    var revoked: [String] = []
    /// When `write` last wrote the file, in milliseconds since 1970, as recorded in the file's content; `nil` if
    /// another program created the file.
    private(set) var modifiedAt: UInt64?

    public init(_ entries: [Entry] = []) { self.entries = entries }

    /// - Throws: `SecurityError` that names the problem in the file.
    public init(path: String) throws(SecurityError) {
        try SecretFile.requireReadable(path)
        let content: Content
        do {
            content = try JSONDecoder().decode(Content.self, from: Data(contentsOf: URL(fileURLWithPath: path)))
        } catch let error as DecodingError {
            throw SecurityError(path: path, "is not a valid token file: \(TokenFile.reason(of: error))")
        } catch {
            throw SecurityError(path: path, "cannot be read: \(error.reason)")
        }
        entries = content.tokens
        revoked = content.revoked ?? []
        modifiedAt = content.changed
        var seenNames: Set<String> = []
        for entry in entries {
            guard AccessToken.isValidName(entry.name), seenNames.insert(entry.name).inserted else {
                throw SecurityError(
                    path: path,
                    "the token name \"\(entry.name)\" must be unique and have \(AccessToken.nameRequirements)")
            }
            guard entry.digest != nil else {
                throw SecurityError(path: path, "sha256 of \"\(entry.name)\" is not 64 hexadecimal digits")
            }
            guard entry.rights != .metrics else {
                throw SecurityError(
                    path: path,
                    #"rights of "\#(entry.name)" is invalid; a metrics token has "rights": "read", "#
                        + #""prefix": "\u0000metrics""#)
            }
            guard entry.rights != .admin || (entry.prefix ?? "").isEmpty else {
                throw SecurityError(
                    path: path, "\"\(entry.name)\" is an admin token, which cannot be restricted to a prefix")
            }
        }
    }

    /// Adds an entry, or replaces the entry with the same name.
    public mutating func set(_ entry: Entry) {
        revoke(entries.filter { $0.name == entry.name && $0.sha256 != entry.sha256 }.map(\.token))
        entries.removeAll { $0.name == entry.name }
        entries.append(entry)
    }

    /// - Returns: whether an entry with that name existed.
    public mutating func remove(_ name: String) -> Bool {
        let count = entries.count
        revoke(entries.filter { $0.name == name }.map(\.token))
        entries.removeAll { $0.name == name }
        return entries.count < count
    }

    /// Adds the tokens to `revoked`, so that the whole cluster revokes them. They need not be entries of this file.
    package mutating func revoke(_ tokens: [TokenLedger.Token]) {
        revoked = Set(revoked + tokens.map(\.fingerprint)).sorted()
    }

    /// Replaces the whole file. Running servers apply it within seconds.
    public func write(to path: String) throws(SecurityError) {
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.prettyPrinted, .sortedKeys, .withoutEscapingSlashes]
        let now = UInt64(max(0, Date().timeIntervalSince1970 * 1_000))
        let content = Content(
            tokens: entries, revoked: revoked.isEmpty ? nil : revoked, changed: max(now, (modifiedAt ?? 0) &+ 1))
        do {
            try SecretFile.write(encoder.encode(content) + Data("\n".utf8), to: path)
        } catch {
            throw SecurityError(path: path, "cannot be written: \(error)")
        }
    }

    private static func reason(of error: DecodingError) -> String {
        switch error {
        case .keyNotFound(let key, _): "\(key.stringValue) is missing"
        case .typeMismatch(_, let context), .valueNotFound(_, let context), .dataCorrupted(let context):
            "\(context.codingPath.map(\.stringValue).joined(separator: ".")) is invalid"
        @unknown default: "the format is invalid"
        }
    }
}

extension TokenFile.Entry {
    var grant: Grant {
        Grant(name: name, rights: token.isForMetrics ? .metrics : rights, prefix: Array((prefix ?? "").utf8))
    }

    /// The hash as bytes; `nil` if `sha256` is not 64 hexadecimal digits.
    var digest: [UInt8]? {
        let digits = Array(sha256.utf8)
        guard digits.count == 2 * SHA256.byteCount else { return nil }
        var bytes: [UInt8] = []
        for offset in stride(from: 0, to: digits.count, by: 2) {
            guard let byte = UInt8(String(decoding: digits[offset..<offset + 2], as: UTF8.self), radix: 16) else {
                return nil
            }
            bytes.append(byte)
        }
        return bytes
    }
}
