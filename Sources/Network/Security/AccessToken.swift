internal import KVProtocols

internal import FoundationEssentials

/// A token as clients send it: `name.secret`, where the secret is 32 random bytes.
public struct AccessToken: Sendable {
    /// The rule for token names, as text for error messages.
    public static let nameRequirements = "1 to 63 characters of a-z, 0-9 and -"
    private static let secretLength = 32
    private static let maximumNameLength = 63

    /// The whole token. It is secret, and is shown only once, to the person it is created for.
    public let text: String

    /// Generates a new token.
    public init(name: String) {
        var random = SystemRandomNumberGenerator()
        let secret = (0..<AccessToken.secretLength).map { _ in UInt8.random(in: .min ... .max, using: &random) }
        text = name + "." + secret.map { byte in AccessToken.hexadecimal(byte) }.joined()
    }

    public static func isValidName(_ text: String) -> Bool {
        1...maximumNameLength ~= text.utf8.count
            && text.utf8.allSatisfy { byte in
                UInt8(ascii: "a")...UInt8(ascii: "z") ~= byte || UInt8(ascii: "0")...UInt8(ascii: "9") ~= byte
                    || byte == UInt8(ascii: "-")
            }
    }

    /// The token in an `Authorization` field: `Bearer TOKEN` or, as browsers and `curl -u :TOKEN` send it, `Basic` with
    /// the token as the password. `nil` when there is none.
    static func extract(_ field: String) -> ArraySlice<UInt8>? {
        // Work on bytes, which are much cheaper to process than characters, because this runs for every request.
        let bytes = Array(field.utf8)
        guard let space = bytes.firstIndex(of: UInt8(ascii: " ")) else { return nil }
        let credentials: ArraySlice<UInt8> = bytes[space...].drop { $0 == UInt8(ascii: " ") }
        func hasScheme(_ lowercase: String) -> Bool {
            bytes[..<space].elementsEqual(lowercase.utf8) { $0 | 0x20 == $1 }
        }
        if hasScheme("bearer") { return credentials }
        guard hasScheme("basic"), let decoded = Data(base64Encoded: Data(credentials)).map({ Array($0) }),
            isUTF8(decoded),
            let colon = decoded.firstIndex(of: UInt8(ascii: ":"))
        else { return nil }
        return decoded[(colon + 1)...]
    }

    static func name(in token: ArraySlice<UInt8>) -> String {
        String(decoding: token.prefix { $0 != UInt8(ascii: ".") }, as: UTF8.self)
    }

    /// The hash by which servers recognize a token. A plain hash is sufficient, because a token has 256 random bits and
    /// cannot be guessed.
    static func hash(_ token: ArraySlice<UInt8>) -> [UInt8] { SHA256.digest(Array(token)) }

    static func hexadecimalHash(_ token: String) -> String { SHA256.hexDigest(Array(token.utf8)) }

    private static func hexadecimal(_ byte: UInt8) -> String {
        let digits = String(byte, radix: 16)
        return digits.utf8.count == 1 ? "0" + digits : digits
    }
}
