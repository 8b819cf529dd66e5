package import HummingbirdCore
package import KVProtocols
internal import KVSecurity
internal import KVSystem
internal import NIOCore
internal import Synchronization

/// Checks that a request's client certificate belongs to a current node or controller of the cluster. Its `Standing` is
/// then `.member`, which is unrelated to the members of a partition. The check runs before the request's route, and is
/// repeated while the connection stays open.
package final class CertificateGate: Sendable {
    /// An exemption that a server grants to a request whose certificate does not belong to a cluster member: the
    /// request is allowed, or gets a fixed response.
    package enum Exemption {
        case allowed
        case response(Response)
    }

    private static let recheckInterval = Duration.seconds(1)

    private let clusterNodes: @Sendable () async -> [NodeInfo]
    /// Returns the exemption for a request whose certificate is not a member's; `nil` to reject the request.
    private let exemption: @Sendable (RequestContext) throws -> Exemption?
    private let watchedChannels = Mutex<Set<ObjectIdentifier>>([])

    /// - Parameter clusterNodes: returns the nodes in the cluster map.
    package init(
        clusterNodes: @escaping @Sendable () async -> [NodeInfo] = { [] },
        exemption: @escaping @Sendable (RequestContext) throws -> Exemption? = { _ in nil }
    ) {
        self.clusterNodes = clusterNodes
        self.exemption = exemption
    }

    /// Checks a request that has a certificate and no token.
    /// - Returns: a response to send instead of running the route; `nil` to run the route.
    /// - Throws: 403, after which the connection closes.
    func check(
        _ request: inout RequestContext, _ access: RequiredAccess, over channel: any Channel,
        _ certificates: ClusterCertificates
    ) async throws -> Response? {
        guard let presented = try await Self.certificate(of: channel, certificates) else {
            request.closesConnection = true
            throw Problem.forbidden("permission denied: the cluster's CA has changed; open a new connection")
        }
        let standing: Standing = await standing(of: presented, certificates)
        guard standing.permits(.requestAdmission) else {
            request.closesConnection = true
            throw Problem.forbidden(
                "permission denied: this certificate is older than the one with which \"\(request.grant.name)\" "
                    + "joined; use the node's current certificate, or renew it with `kv security init --renew`")
        }
        request.certificateValidFrom = presented.validFrom
        // Do not require the sender to be in this server's map if the request is between the cluster's processes, such
        // as a heartbeat. The controller checks the sender of such a request itself, and has newer information.
        if access == .clusterProcess { return nil }
        if standing.permits(.participate) {
            closeOnRemoval(channel, presented, certificates)
            return nil
        }
        switch try exemption(request) {
        case .allowed: return nil
        case .response(let response): return response
        case nil:
            request.closesConnection = true
            throw Problem.forbidden(
                "permission denied: the certificate belongs to \"\(request.grant.name)\", which is not in this "
                    + "server's cluster map; use a token")
        }
    }

    /// Whether the other end of the connection has a member's certificate.
    func hasMemberStanding(_ channel: any Channel, _ certificates: ClusterCertificates) async throws -> Bool {
        guard let presented = try await Self.certificate(of: channel, certificates) else { return false }
        return await standing(of: presented, certificates).permits(.participate)
    }

    /// Returns the standing of the presented certificate. Two certificates count as members without being in the map.
    /// One is the certificate of a controller that runs as a separate process, which no map lists. The other is this
    /// process's own certificate, which `kv up` uses before there is a map.
    private func standing(of presented: Credential, _ certificates: ClusterCertificates) async -> Standing {
        presented.standing(among: await clusterNodes()) {
            $0 == "controller" || $0 == certificates.name ? .member : .unknown
        }
    }

    /// Returns the client's certificate; `nil` if a CA has been removed since the connection opened, because that CA
    /// may have signed the certificate.
    private static func certificate(of channel: any Channel, _ certificates: ClusterCertificates) async throws
        -> Credential?
    {
        guard certificates.isTrusted(channel) else { return nil }
        if channel.eventLoop.inEventLoop { return channel.credential() }
        return try await channel.eventLoop.submit { channel.credential() }.get()
    }

    /// Starts a task that closes the connection once the certificate's holder is no longer a member. Closing also ends
    /// streams and long responses that were admitted earlier.
    private func closeOnRemoval(_ channel: any Channel, _ presented: Credential, _ certificates: ClusterCertificates) {
        let key = ObjectIdentifier(channel)
        guard watchedChannels.locked({ $0.insert(key).inserted }) else { return }
        let watch = Task.detached { [self] in
            repeat {
                try await Task.sleep(for: Self.recheckInterval)
            } while await standing(of: presented, certificates).permits(.participate)
            // A cancellation means that the channel is already closed, and its event loop may have been shut down.
            if !Task.isCancelled { channel.close(promise: nil) }
        }
        channel.closeFuture.whenComplete { [self] _ in
            watch.cancel()
            watchedChannels.locked { _ = $0.remove(key) }
        }
    }
}
