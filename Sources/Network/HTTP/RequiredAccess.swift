internal import HTTPTypes
package import KVSecurity

/// The permissions that a route requires of a request's sender. Whether the sender's grant covers the keys of the
/// request is checked separately, when the request is executed.
package enum RequiredAccess: Hashable, Sendable {
    /// No token is required. The health probes of container platforms send no token, and these routes reveal almost
    /// nothing.
    case unauthenticated
    /// Any valid token, even one for metrics alone. The response must reveal no key and no other token.
    case anyToken
    /// Requires read permission for GET and HEAD, and the permission `otherMethods` for all other methods.
    case read(otherMethods: Grant.Rights)
    /// Admin permission for every method.
    case admin
    /// The sender must be one of the cluster's processes: a node or the controller. The endpoint checks which process
    /// it is.
    case clusterProcess

    /// - Throws: 403 when the grant is not sufficient.
    func check(_ grant: Grant, _ method: HTTPRequest.Method) throws(Problem) {
        switch self {
        case .unauthenticated, .anyToken: break
        case .read(let rights): try grant.check(method == .get || method == .head ? .read : rights)
        case .admin: try grant.check(Grant.Rights.admin)
        case .clusterProcess:
            guard !grant.isProcess else { return }
            throw .forbidden("permission denied: this request requires the certificate of a node or the controller")
        }
    }
}

extension Grant {
    /// - Throws: 403 if this grant lacks the permission.
    fileprivate func check(_ needed: Rights) throws(Problem) {
        do { try require(needed) } catch { throw .forbidden(error.message) }
    }
}
