internal import Logging

/// Collects the clients that still send revoked tokens, so that an operator can find them.
///
/// Other invalid tokens are not named, because a mistyped token can have a secret in the place of its name.
struct RevokedTokenLog {
    private struct Use: Hashable {
        let name: String
        let client: String
    }

    /// The maximum number of lines in one report.
    static let capacity = 8

    var revokedFingerprints: Set<String> = []
    private var uses: [Use] = []

    /// - Parameter hash: the token's SHA-256 hash, in hexadecimal digits.
    mutating func record(_ token: ArraySlice<UInt8>, hash: String, client: String) {
        guard uses.count < Self.capacity, revokedFingerprints.contains(String(hash.prefix(16))) else { return }
        let use = Use(name: AccessToken.name(in: token), client: client)
        if !uses.contains(use) { uses.append(use) }
    }

    /// Returns the fields of one log line for each token and client since the last call.
    mutating func takeReport() -> [Logger.Metadata] {
        exchange(&uses, with: []).map { ["token": "\($0.name)", "client": "\($0.client)"] }
    }
}
