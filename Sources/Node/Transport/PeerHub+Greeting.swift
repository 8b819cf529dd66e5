internal import KVPeers
internal import KVProtocols
internal import KVSecurity
internal import Logging
internal import NIOCore

/// Handles the handshake, and decides which connections are accepted.
extension PeerHub {
    /// Handles the handshake of a peer that has dialed this node.
    func handleHello(_ hello: PeerHello, on connection: PeerConnection) {
        if let reason = identityRejection(of: hello, on: connection) ?? bootRejection(of: hello, on: connection)
            ?? staleConnectionRejection(of: hello)
        {
            // Until both sides have the same cluster map, unknown peers are normal.
            let isExpected = !hasIdentity || links[hello.identity.node] == nil
            reportRejection(reason, level: isExpected ? .info : .warning)
            sendMarkIfBootRejected(hello, on: connection)
            connection.close(sendingReason: "node \(identity.name): \(reason)")
            return
        }
        guard let link = links[hello.identity.node] else { return connection.close() }
        link.bootCounters.record(inbound: hello.identity.boot)
        closeStaleConnections(of: link)
        let replaced = link.incoming
        markEstablished(hello, on: connection)
        link.incoming = connection
        link.lastInboundAddress = connection.channel.remoteAddress
        replaced?.close()
        let response = PeerHello(
            identity: identity, expectedPeer: hello.identity.node, generation: PeerHello.processID(of: lastGeneration),
            level: level)
        connection.sendImmediately(response.frame(.welcome, allocator: connection.channel.allocator))
        reportStateChange(link)
        // A restarted peer waits only briefly to learn which `JournalMark` it last announced to this node. Sending the
        // mark needs an outgoing connection, so dial now instead of waiting for the next redial.
        if replaced == nil { dial(link) }
    }

    /// If a peer is rejected for its boot counter, sends the peer the last journal position (`JournalMark`) that the
    /// peer announced to this node, so that the peer can detect a rollback of its data directory.
    ///
    /// The mark is sent even if the counter is higher than expected, as after an ordinary restart. Such a process is
    /// rejected while this node's connection to the previous process is still open, which may be longer than the new
    /// process waits for marks.
    private func sendMarkIfBootRejected(_ hello: PeerHello, on connection: PeerConnection) {
        guard let link = links[hello.identity.node],
            let mark = link.lastJournalMark,
            mark.belongs(to: hello.identity), isCertified(connection, as: link),
            bootRejection(of: hello, on: connection) != nil
        else { return }
        var position = 0
        let frame = PeerCodec.frame(
            of: [.journal(.lastKnownMark(mark))], from: &position, allocator: connection.channel.allocator)
        if let frame { connection.sendImmediately(frame.buffer) }
    }

    /// Handles the `JournalMark` that a peer sends before it rejects this node's boot counter.
    func handleBootRejection(with mark: JournalMark, on connection: PeerConnection) {
        guard case .dialled(let node) = connection.role, let link = links[node], isCertified(connection, as: link)
        else { return connection.close() }
        onEvent(.received(from: node, [.journal(.lastKnownMark(mark))]))
    }

    /// Whether the connection's certificate is valid for the link's peer. Always `true` without TLS.
    func isCertified(_ connection: PeerConnection, as link: PeerLink) -> Bool {
        certificates == nil || link.address.admits(connection.channel.credential())
    }

    /// Handles the welcome with which a peer accepts a connection that this node has dialed.
    func handleWelcome(_ hello: PeerHello, on connection: PeerConnection) {
        guard case .dialled(let node) = connection.role, let link = links[node], link.outgoing === connection else {
            return connection.close()
        }
        guard hello.identity.node == node else {
            return reject(
                connection, link,
                "\(link.address.host):\(link.address.port) is node \(hello.identity.node), not \(node)")
        }
        if let reason = identityRejection(of: hello, on: connection) { return reject(connection, link, reason) }
        guard link.bootCounters.confirmOutbound(hello.identity.boot) else {
            return reject(
                connection, link, Self.rollbackMessage(of: hello.identity, after: link.bootCounters.confirmed))
        }
        markEstablished(hello, on: connection)
        closeStaleConnections(of: link)
        connection.outbox = link.outbox
        link.outgoingEstablishedAt = .now()
        link.lastReachedAddress = connection.channel.remoteAddress
        link.dialFailure = nil
        reportStateChange(link)
        connection.sendQueuedMessages()
    }

    /// Handles a peer's rejection of this node. One side's cluster map may be out of date, so this node dials again,
    /// with the maximum delay.
    func handleRejection(_ reason: String, on connection: PeerConnection) {
        guard case .dialled(let node) = connection.role, let link = links[node], link.outgoing === connection else {
            return connection.close()
        }
        link.rejectedAt = .now()
        // The rejecting peer has already logged the reason with the appropriate severity.
        reject(connection, link, "the peer rejected this node: \(reason)", level: .info)
    }

    private func reject(
        _ connection: PeerConnection, _ link: PeerLink, _ reason: String, level: Logger.Level = .warning
    ) {
        reportRejection(reason, level: level)
        link.redialDelay = settings.redialMaximum
        link.dialFailure = reason
        connection.close()
    }

    private func markEstablished(_ hello: PeerHello, on connection: PeerConnection) {
        connection.node = hello.identity.node
        connection.boot = hello.identity.boot
        connection.generation = hello.generation
        connection.isEstablished = true
    }

    /// Returns why the sender of this hello is rejected because of its identity or certificate; `nil` if both are
    /// valid.
    private func identityRejection(of hello: PeerHello, on connection: PeerConnection) -> String? {
        let peer = hello.identity
        let peerLabel = "node \(peer.node) (\(peer.name))"
        guard hasIdentity else { return "\(peerLabel) connected before this node joined a cluster" }
        guard peer.cluster == identity.cluster else { return "\(peerLabel) belongs to another cluster" }
        guard hello.expectedPeer == identity.node else {
            return "\(peerLabel) expected node \(hello.expectedPeer), but this is node \(identity.node)"
        }
        guard let link = links[peer.node] else { return "\(peerLabel) is not in this node's cluster map" }
        guard isCertified(connection, as: link) else {
            return
                "\(peerLabel) presented a certificate that was not issued to \(link.address.name), or to an earlier node "
                + "of that name"
        }
        guard peer.incarnation == link.address.incarnation else {
            return "\(peerLabel) has a different data directory than the one in the cluster map"
        }
        return nil
    }

    /// Returns why this process of a known peer is rejected: it was rolled back, or another process of the peer is
    /// connected. Returns `nil` if neither applies.
    private func bootRejection(of hello: PeerHello, on connection: PeerConnection) -> String? {
        let peer: NodeIdentity = hello.identity
        guard let link = links[peer.node] else { return nil }
        let host: String? = connection.channel.remoteAddress?.ipAddress
        let isOtherHost: Bool = link.incoming.map { $0.channel.remoteAddress?.ipAddress != host } ?? false
        switch link.bootCounters.rejectionReason(
            forInbound: peer.boot, outboundBoot: link.outgoing.flatMap { $0.isEstablished ? $0.boot : nil },
            isOtherProcess: link.isFromDialedProcess(hello.generation).map { !$0 } ?? isOtherHost)
        {
        case nil: return nil
        case .rolledBack: return Self.rollbackMessage(of: peer, after: link.bootCounters.highest)
        case .duplicate:
            return "node \(peer.node) (\(peer.name)) is still connected at \(link.address.hostAndPort): the caller has "
                + "just replaced it, or runs on a copy of its data directory"
        }
    }

    private static func rollbackMessage(of peer: NodeIdentity, after boot: UInt64) -> String {
        "node \(peer.node) (\(peer.name)) reported boot \(peer.boot) after boot \(boot): its data directory was "
            + "rolled back"
    }

    /// Returns the reason to reject a connection if the same process has already opened a newer connection; otherwise
    /// `nil`.
    private func staleConnectionRejection(of hello: PeerHello) -> String? {
        guard let incoming = links[hello.identity.node]?.incoming, incoming.boot == hello.identity.boot,
            hello.generation <= incoming.generation
        else { return nil }
        return "node \(hello.identity.node) (\(hello.identity.name)) has opened a newer connection"
    }
}
