internal import KVSecurity
package import NIOSSL

/// The credentials of a client for an encrypted cluster, and the authorities that it trusts.
public struct Access: Sendable {
    let token: String?
    /// `nil`: the authorities that the system trusts.
    let encryption: TLSConfiguration?
    /// The source of `encryption`, if that is a file.
    private(set) var authority: AuthorityFile?

    /// For a cluster without encryption, or one whose certificate the system trusts.
    public init() { self.init(encryption: nil, token: nil) }

    /// - Parameters:
    ///   - token: as `kv security` printed it; `nil` for a cluster that wants none.
    ///   - authority: the path of the cluster's `ca.crt`; `nil` for the authorities that the system trusts. Clients
    ///     reload the file when it changes.
    /// - Throws: `StoreError` of the kind `invalid` when a token can't be one, or the file holds no certificate.
    public init(token: String?, authority: String? = nil) throws(StoreError) {
        if let token, !Access.isToken(token) {
            throw StoreError(.invalid, "the token is invalid: it may contain only letters, digits and . _ ~ + / - =")
        }
        do throws(SecurityError) {
            let file: AuthorityFile? = try authority.map(AuthorityFile.init)
            self.init(encryption: file?.first, token: token)
            self.authority = file
        } catch {
            throw StoreError(.invalid, error.description)
        }
    }

    package init(encryption: TLSConfiguration?, token: String?) {
        self.encryption = encryption
        self.token = token
    }

    /// Whether addresses without a scheme count as encrypted.
    var isForEncryption: Bool { token != nil || encryption != nil }

    /// Whether nobody can read the token in transit.
    package func mayBeSent(to address: ServerAddress) -> Bool {
        token == nil || address.isEncrypted || address.isLocal
    }

    /// RFC 6750, section 2.1.
    static func isToken(_ text: String) -> Bool {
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
