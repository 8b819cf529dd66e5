package import HummingbirdCore
package import KVProtocols
internal import KVSecurity
internal import KVSystem
internal import NIOCore
internal import Synchronization

/// Restricts certificates to the processes in this server's cluster map. The CA also signed those of removed nodes and
/// of unused invitations.
///
/// The map can be old or missing, so a member must never depend on it: heartbeats pass, and the controller decides.
/// Only a certificate that predates its name's current node is rejected whatever it requests.
package final class CertificateGate: Sendable {
    /// What a server grants to a certificate that is not a member's.
    package enum Exception {
        case allowed
        case response(Response)
    }

    private struct Certificate {
        let names: [String]
        let start: Int?

        /// The node that has this certificate's name, but joined with a later one.
        func successor(among nodes: [NodeInfo]) -> NodeInfo? {
            nodes.first { names.contains($0.name) && start ?? .max < $0.certifiedSince ?? .min }
        }
    }

    private static let interval = Duration.seconds(1)

    private let members: @Sendable () async -> [NodeInfo]
    private let exception: @Sendable (RequestContext) throws -> Exception?
    private let watched = Mutex<Set<ObjectIdentifier>>([])

    /// - Parameter members: looks up the nodes in the map.
    package init(
        members: @escaping @Sendable () async -> [NodeInfo] = { [] },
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
        guard let presented = try await Self.certificate(of: channel, certificates) else {
            request.endsConnection = true
            throw Problem.forbidden("permission denied: the cluster's CA has changed; open a new connection")
        }
        let nodes: [NodeInfo] = await members()
        if let node = presented.successor(among: nodes) {
            request.endsConnection = true
            throw Problem.forbidden(
                "permission denied: this certificate is older than the one with which \"\(node.name)\" joined; use "
                    + "the node's current certificate, or renew it with `kv security init --renew`")
        }
        request.certificateStart = presented.start
        if access == .process { return nil }
        if Self.isMember(presented, of: nodes, certificates) {
            closeOnRemoval(channel, presented, certificates)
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
        guard let presented = try await Self.certificate(of: channel, certificates) else { return false }
        return Self.isMember(presented, of: await members(), certificates)
    }

    /// A separate controller is in no map. `kv up` uses a process's own certificate before there is a map.
    private static func isMember(_ presented: Certificate, of nodes: [NodeInfo], _ own: ClusterCertificates) -> Bool {
        guard presented.successor(among: nodes) == nil else { return false }
        return presented.names.contains { name in
            name == "controller" || name == own.name || nodes.contains { $0.name == name }
        }
    }

    /// `nil` if the certificate's CA may no longer be trusted.
    private static func certificate(of channel: any Channel, _ own: ClusterCertificates) async throws -> Certificate? {
        guard own.isTrusted(channel) else { return nil }
        @Sendable func read() -> Certificate {
            Certificate(names: channel.certifiedNames(), start: channel.certificateStart())
        }
        return channel.eventLoop.inEventLoop ? read() : try await channel.eventLoop.submit(read).get()
    }

    /// Also ends the streams and the long responses that were admitted earlier.
    private func closeOnRemoval(_ channel: any Channel, _ presented: Certificate, _ own: ClusterCertificates) {
        let key = ObjectIdentifier(channel)
        guard watched.locked({ $0.insert(key).inserted }) else { return }
        let watch = Task.detached { [self] in
            repeat {
                try await Task.sleep(for: Self.interval)
            } while Self.isMember(presented, of: await members(), own)
            // The event loop of a closed channel may have been shut down.
            if !Task.isCancelled { channel.close(promise: nil) }
        }
        channel.closeFuture.whenComplete { [self] _ in
            watch.cancel()
            watched.locked { _ = $0.remove(key) }
        }
    }
}
