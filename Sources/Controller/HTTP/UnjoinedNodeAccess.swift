internal import HTTPTypes
internal import HummingbirdCore
internal import KVHTTP
internal import KVSecurity

/// Decides which requests the controller's HTTP port accepts with the certificate of a node that is not in the cluster
/// map. A node sends these requests before it has joined.
enum UnjoinedNodeAccess {
    static func exemption(for request: RequestContext) throws -> CertificateGate.Exemption? {
        guard request.method == .get else { return nil }
        switch request.path {
        case "/health":
            // `kv node --join` requests `/health` to probe for a controller. For that, a response with only an empty
            // `cluster` field is enough.
            return .response(try JSON.response(["cluster": ""]))
        case "/join":
            // The controller responds only if the invitation is valid.
            let query = try QueryParameters(request.query, allowed: ["name", "cluster_id", "invitation"])
            return query.bytes("invitation") == nil ? nil : .allowed
        case "/nodes/\(request.grant.name)/dispensable": return .allowed
        default: return nil
        }
    }
}
