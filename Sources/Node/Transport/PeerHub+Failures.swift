internal import KVPeers
internal import Glibc
internal import KVProtocols
internal import Logging
internal import NIOCore
internal import NIOPosix
import SystemPackage

/// Reports link failures to operators: the log gets one entry when a link goes down, and one when it is up again.
extension PeerHub {
    /// Publishes why the link is down, or clears the failure if it is up. Logs a failure once it has lasted for
    /// `settings.linkTimeout`, and the end of a logged failure once the link has stayed up that long.
    func updateFailure(_ link: PeerLink, now: NIODeadline) {
        guard phase == .running else { return }
        let node = link.address.node
        if link.isUp {
            let since = link.upSince ?? now
            link.upSince = since
            if link.downSince != nil {
                link.downSince = nil
                linkState.setFailure(nil, of: node)
            }
            // Log the reconnection only once the link has stayed up, so that a link that fails repeatedly is reported
            // once.
            if link.isFailureLogged, now - since >= TimeAmount(settings.linkTimeout) {
                link.isFailureLogged = false
                logger.notice("peer reconnected", metadata: metadata(link))
            }
            return
        }
        link.upSince = nil
        let since = link.downSince ?? now
        link.downSince = since
        let failure = linkFailure(
            of: link, isLasting: now - since >= TimeAmount(settings.linkTimeout * settings.timeoutScale))
        linkState.setFailure(failure, of: node)
        guard failure.isLasting, !link.isFailureLogged else { return }
        link.isFailureLogged = true
        var metadata = metadata(link)
        metadata["kv.error"] = "\(failure.cause)"
        // The address has worked before, and the machine now rejects the connection, so the peer's process has exited.
        // The controller reports the node as down, so the log level `notice` is enough here.
        if link.lastReachedAddress != nil,
            failure.cause == failureDescription(for: IOError(errnoCode: ECONNREFUSED, reason: "connect"))
        {
            return logger.notice("peer is down", metadata: metadata)
        }
        // In a large cluster, peers may reject this node for a while until they have the same map. A peer logs a
        // warning itself if it has a more serious reason.
        if let rejectedAt = link.rejectedAt,
            now - rejectedAt < TimeAmount(settings.linkTimeout + settings.redialMaximum)
        {
            return logger.notice("peer does not accept this node yet", metadata: metadata)
        }
        logger.warning(
            failure.kind == .noInbound
                ? "no inbound connection from peer: allow it to connect to this node's peer address"
                : "peer unreachable: if it is running, allow nodes to connect to each other's peer addresses",
            metadata: metadata)
    }

    private func metadata(_ link: PeerLink) -> Logger.Metadata {
        ["kv.peer": "\(link.address.name)", "kv.address": "\(link.address.hostAndPort)"]
    }

    private func linkFailure(of link: PeerLink, isLasting: Bool) -> PeerLinkFailure {
        if link.outgoing?.isEstablished == true {
            return PeerLinkFailure(
                peer: link.address, kind: .noInbound, cause: "the peer has not connected to this node",
                isLasting: isLasting)
        }
        if let cause = link.resolutionFailure {
            return PeerLinkFailure(
                peer: link.address, kind: .unresolved, cause: "cannot resolve the peer's host name: \(cause)",
                isLasting: isLasting)
        }
        if link.isResolvingHost, link.dialFailure == nil {
            return PeerLinkFailure(
                peer: link.address, kind: .unresolved, cause: "the peer's host name is still being resolved",
                isLasting: isLasting)
        }
        return PeerLinkFailure(
            peer: link.address, kind: .unreachable, cause: link.dialFailure ?? "no response yet",
            isLasting: isLasting)
    }

    /// A human-readable reason why a dial failed. SwiftNIO's own descriptions are meant for developers.
    func failureDescription(for error: any Error) -> String {
        switch error {
        case let error as NIOConnectionError:
            error.connectionErrors.last.map { failureDescription(for: $0.error) } ?? "the peer has no address"
        case let error as IOError:
            Errno(rawValue: error.errnoCode).description.lowercased()
        case ChannelError.connectTimeout:
            "the connection timed out"
        default:
            certificates == nil
                ? "the connection failed"
                : "the connection failed: one side does not trust the other's certificate, or does not use TLS"
        }
    }
}
