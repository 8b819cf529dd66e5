package import HummingbirdCore
internal import KVSecurity
internal import KVSystem
internal import NIOCore
internal import Synchronization

/// Restricts certificates to the processes in this server's cluster map. The CA also signed those of removed nodes and
/// of unused invitations.
///
/// The map can be old or missing, so a member must never depend on it: heartbeats pass, and the controller decides.
package final class CertificateGate: Sendable {
    /// What a server grants to a certificate that is not a member's.
    package enum Exception {
        case allowed
        case response(Response)
    }

    private static let interval = Duration.seconds(1)

    private let members: @Sendable () async -> [String]
    private let exception: @Sendable (RequestContext) throws -> Exception?
    private let watched = Mutex<Set<ObjectIdentifier>>([])

    /// - Parameter members: looks up the names of the nodes in the map.
    package init(
        members: @escaping @Sendable () async -> [String] = { [] },
        exception: @escaping @Sendable (RequestContext) throws -> Exception? = { _ in nil }
    ) {
        (self.members, self.exception) = (members, exception)
    }

    /// Checks a request that has a certificate and no token.
    /// - Returns: a response that replaces the route's.
    /// - Throws: 403, after which the connection closes.
    func check(
        _ request: inout RequestContext, _ access: RequiredAccess, over channel: any Channel,
        _ certificates: ClusterCertificates
    ) async throws -> Response? {
        guard let names = try await Self.names(of: channel, certificates) else {
            request.endsConnection = true
            throw Problem.forbidden("permission denied: the cluster's CA has changed; open a new connection")
        }
        if access == .process { return nil }
        if await isMember(names, certificates) {
            closeOnRemoval(channel, names, certificates)
            return nil
        }
        switch try exception(request) {
        case .allowed: return nil
        case .response(let response): return response
        case nil:
            request.endsConnection = true
            throw Problem.forbidden(
                "permission denied: the certificate belongs to \"\(request.grant.name)\", which is not in this "
                    + "server's cluster map; use a token")
        }
    }

    /// Whether the other end of the connection has a member's certificate.
    func isMember(_ channel: any Channel, _ certificates: ClusterCertificates) async throws -> Bool {
        await isMember(try await Self.names(of: channel, certificates) ?? [], certificates)
    }

    /// A separate controller is in no map. `kv up` uses a process's own certificate before there is a map.
    private func isMember(_ names: [String], _ certificates: ClusterCertificates) async -> Bool {
        if names.contains("controller") || names.contains(certificates.name) { return true }
        return names.isEmpty ? false : await members().contains(where: names.contains)
    }

    /// `nil` if the certificate's CA may no longer be trusted.
    private static func names(of channel: any Channel, _ certificates: ClusterCertificates) async throws -> [String]? {
        guard certificates.isTrusted(channel) else { return nil }
        let loop = channel.eventLoop
        return loop.inEventLoop ? channel.certifiedNames() : try await loop.submit { channel.certifiedNames() }.get()
    }

    /// Also ends the streams and the long responses that were admitted earlier.
    private func closeOnRemoval(_ channel: any Channel, _ names: [String], _ certificates: ClusterCertificates) {
        let key = ObjectIdentifier(channel)
        guard watched.locked({ $0.insert(key).inserted }) else { return }
        let watch = Task.detached { [self] in
            repeat { try await Task.sleep(for: Self.interval) } while await isMember(names, certificates)
            // The event loop of a closed channel may have been shut down.
            if !Task.isCancelled { channel.close(promise: nil) }
        }
        channel.closeFuture.whenComplete { [self] _ in
            watch.cancel()
            watched.locked { _ = $0.remove(key) }
        }
    }
}
