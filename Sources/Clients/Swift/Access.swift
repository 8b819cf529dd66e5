internal import KVSecurity
package import NIOSSL

/// A client's credentials for a cluster that uses TLS, and the CAs that the client trusts.
public struct Access: Sendable {
    let token: String?
    /// The TLS configuration; `nil` uses the system's trusted CAs.
    let tlsSettings: TLSConfiguration?
    /// The CA file from which `tlsSettings` was loaded, if any.
    private(set) var caFile: CAFile?

    /// Creates settings without a token, for a cluster that has no TLS or whose certificate the system trusts.
    public init() { self.init(tlsSettings: nil, token: nil) }

    /// Creates settings with a bearer token and, optionally, the cluster's CA.
    /// - Parameters:
    ///   - token: as printed by `kv security`; `nil` for a cluster that requires none.
    ///   - caFile: the path of the cluster's `ca.crt`; `nil` uses the system's trusted CAs. Clients reload the file
    ///     when it changes.
    /// - Throws: `StoreError` of the kind `invalid` if the token is malformed, or the file holds no certificate.
    public init(token: String?, authority caFile: String? = nil) throws(StoreError) {
        if let token, !Access.isValidToken(token) {
            throw StoreError(.invalid, "the token is invalid: it may contain only letters, digits and . _ ~ + / - =")
        }
        do throws(SecurityError) {
            let file: CAFile? = try caFile.map(CAFile.init)
            self.init(tlsSettings: file?.initialConfiguration, token: token)
            self.caFile = file
        } catch {
            throw StoreError(.invalid, error.description)
        }
    }

    package init(tlsSettings: TLSConfiguration?, token: String?) {
        self.tlsSettings = tlsSettings
        self.token = token
    }

    /// Whether addresses without a scheme default to HTTPS.
    var defaultsToTLS: Bool { token != nil || tlsSettings != nil }

    /// Whether the token is safe from eavesdropping in transit to this address.
    package func canSendTokenSafely(to address: ServerAddress) -> Bool {
        token == nil || address.isEncrypted || address.isLoopback
    }

    /// Whether the text has the syntax of a bearer token (RFC 6750, section 2.1).
    static func isValidToken(_ text: String) -> Bool {
        let characters = text.utf8.reversed().drop { $0 == UInt8(ascii: "=") }
        return !characters.isEmpty
            && characters.allSatisfy { byte in
                switch byte {
                case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "A")...UInt8(ascii: "Z"),
                    UInt8(ascii: "0")...UInt8(ascii: "9"):
                    true
                default: "-._~+/".utf8.contains(byte)
                }
            }
    }
}
