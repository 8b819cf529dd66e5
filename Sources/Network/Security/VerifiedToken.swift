internal import Synchronization

/// A token that a connection or stream has presented, with its grant. Checking it again needs no hash and no lock,
/// unless the server's tokens have changed since the last check.
package final class VerifiedToken: Sendable {
    package let grant: Grant
    private let field: String
    private let access: AccessControl
    /// The `AccessControl.generation` in which the token was last found valid.
    private let validGeneration: Atomic<UInt64> = Atomic(0)

    /// - Parameter grant: the grant that `access` has returned for this `Authorization` field.
    package init(authorization field: String, grant: Grant, access: AccessControl) {
        self.field = field
        self.grant = grant
        self.access = access
    }

    /// Whether the token still yields `grant`.
    package var isStillValid: Bool {
        // Read the generation first, so that a change during the check causes another check.
        let generation: UInt64 = access.generation.load(ordering: .acquiring)
        if validGeneration.load(ordering: .relaxed) == generation { return true }
        guard access.isStillValid(authorization: field, grant) else { return false }
        validGeneration.store(generation, ordering: .relaxed)
        return true
    }

    /// Whether an `Authorization` field repeats this token's. The comparison takes constant time, because a proxy may
    /// send the requests of different clients on one connection.
    package func matches(authorization other: String) -> Bool {
        var (own, other): (String, String) = (field, other)
        return own.withUTF8 { own in other.withUTF8 { AccessControl.areEqual(own, $0) } }
    }
}
