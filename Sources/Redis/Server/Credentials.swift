import KVLimits
import KVRedisCommands
import KVSecurity

/// A connection's authentication state: its token and the token's permissions. The token must cover all records of the
/// database, because commands and scripts can name any key.
struct Credentials {
    /// The node's access control; `nil` if authentication is off.
    private let access: AccessControl?
    private let databasePrefix: Bytes
    private let readOnlyConnectionLimit: ConnectionLimit
    private var verifiedToken: VerifiedToken?
    /// The connection's permit from `readOnlyConnectionLimit`, if it last authenticated with a read-only token. The
    /// connection counts towards that limit even after RESET.
    private var permit: ConnectionLimit.Permit?
    private(set) var grant: Grant?
    /// Whether the connection has ever authenticated, or does not need to. `logOut` does not reset this.
    private(set) var hasAuthenticated: Bool

    init(access: AccessControl?, databasePrefix: Bytes, readOnlyConnectionLimit: ConnectionLimit) {
        self.access = access
        self.databasePrefix = databasePrefix
        self.readOnlyConnectionLimit = readOnlyConnectionLimit
        (grant, hasAuthenticated) = access == nil ? (.everything, true) : (nil, false)
    }

    var readOnlyTokenName: String? { permit?.tokenName }
    var user: String { verifiedToken == nil ? "default" : grant?.name ?? "default" }

    var isRevoked: Bool { verifiedToken?.isStillValid == false }

    /// Authenticates the connection, or throws the error reply.
    /// - Parameter arguments: the token, optionally after a user name. The user name is ignored, because a token
    ///   contains its own name.
    mutating func authenticate(_ arguments: ArraySlice<Bytes>, from address: String) throws {
        guard arguments.count <= 2, let token = arguments.last else { throw CommandError.syntax }
        guard let access else {
            // As in Redis, the default user accepts any password when none is required.
            if arguments.count == 2, arguments.first?.text == "default" { return }
            throw CommandError(
                "AUTH <password> called without any password configured for the default user. Are you sure your configuration is correct?"
            )
        }
        let headerValue = "Bearer " + token.text
        let newGrant: Grant
        do {
            newGrant = try access.grant(
                authorization: headerValue, client: address.lastIndex(of: ":").map { String(address[..<$0]) })
        } catch {
            let reason =
                error == .tooManyFailures
                ? "too many recent authentication failures; check the token and retry later"
                : "invalid username-password pair or user is disabled."
            throw CommandError(code: "WRONGPASS", reason)
        }
        guard newGrant.covers(databasePrefix) else {
            throw CommandError(code: "NOPERM", "this token does not cover the prefix \(databasePrefix.text)")
        }
        if newGrant.readOnlyTokenName != readOnlyTokenName {
            permit = try newGrant.readOnlyTokenName.map(acquirePermit)
        }
        verifiedToken = VerifiedToken(authorization: headerValue, grant: newGrant, access: access)
        (grant, hasAuthenticated) = (newGrant, true)
    }

    private func acquirePermit(for tokenName: String) throws -> ConnectionLimit.Permit {
        if let permit = readOnlyConnectionLimit.acquirePermit(for: tokenName) { return permit }
        throw CommandError("max number of clients reached for read-only tokens; close some or use another node")
    }

    mutating func releasePermit() { permit = nil }

    mutating func logOut() {
        if access != nil { (verifiedToken, grant) = (nil, nil) }
    }
}
