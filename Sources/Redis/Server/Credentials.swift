import KVRedisCommands
import KVSecurity

/// A connection's token. It must cover all records of the database, because commands and scripts can name any key.
struct Credentials {
    private let access: AccessControl?
    private let prefix: Bytes
    private let readers: ReadOnlyConnections
    private let maximumConnections: Int
    private var authorization: String?
    /// The name of the last token if it was read-only. The connection counts for it even after RESET.
    private(set) var readOnlyToken: String?
    private(set) var grant: Grant?
    private(set) var hasAuthenticated: Bool

    init(access: AccessControl?, prefix: Bytes, readers: ReadOnlyConnections, maximumConnections: Int) {
        (self.readers, self.maximumConnections) = (readers, maximumConnections)
        (self.access, self.prefix) = (access, prefix)
        (grant, hasAuthenticated) = access == nil ? (.everything, true) : (nil, false)
    }

    var user: String { authorization == nil ? "default" : grant?.name ?? "default" }

    var isRevoked: Bool {
        guard let access, let authorization, let grant else { return false }
        return !access.isStillRight(authorization: authorization, grant)
    }

    /// - Parameter arguments: the token, optionally after a user name, which is ignored: a token contains its name.
    mutating func authenticate(_ arguments: ArraySlice<Bytes>) throws {
        guard arguments.count <= 2, let token = arguments.last else { throw CommandError.syntax }
        guard let access else {
            // As in Redis, the default user accepts any password when none is required.
            if arguments.count == 2, arguments.first?.text == "default" { return }
            throw CommandError(
                "AUTH <password> called without any password configured for the default user. Are you sure your configuration is correct?"
            )
        }
        let field = "Bearer " + token.text
        let found: Grant
        do {
            found = try access.grant(authorization: field)
        } catch {
            let reason =
                error == .flood
                ? "too many recent authentication failures; check the token and retry later"
                : "invalid username-password pair or user is disabled."
            throw CommandError(code: "WRONGPASS", reason)
        }
        guard found.covers(prefix) else {
            throw CommandError(code: "NOPERM", "this token does not cover the prefix \(prefix.text)")
        }
        if case let name = found.rights < .write ? found.name : nil, name != readOnlyToken {
            if let name { try readers.admit(name, of: maximumConnections) }
            end()
            readOnlyToken = name
        }
        (authorization, grant, hasAuthenticated) = (field, found, true)
    }

    mutating func end() { readOnlyToken.take().map(readers.release) }

    mutating func logOut() {
        if access != nil { (authorization, grant) = (nil, nil) }
    }
}
