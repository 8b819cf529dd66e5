internal import KVPeers
internal import KVProtocols
internal import KVSecurity
internal import Logging
internal import NIOCore

/// Handles the handshake, and decides which connections are accepted.
extension PeerHub {
    /// Handles the handshake of a peer that has dialed this node.
    func hello(_ hello: PeerHello, on connection: PeerConnection) {
        if let objection = objection(to: hello, on: connection) ?? bootObjection(to: hello, on: connection)
            ?? staleness(of: hello)
        {
            // Until both sides have the same cluster map, unknown peers are normal.
            let isExpected = !hasIdentity || links[hello.identity.node] == nil
            reportRejection(objection, level: isExpected ? .info : .warning)
            sendMarkIfRolledBack(hello, on: connection)
            connection.close(sendingReason: "node \(identity.name): \(objection)")
            return
        }
        guard let link = links[hello.identity.node] else { return connection.close() }
        link.boots.accept(caller: hello.identity.boot)
        closeOtherBoots(of: link)
        let replaced = link.incoming
        adopt(hello, on: connection)
        link.incoming = connection
        link.lastSeen = connection.channel.remoteAddress
        replaced?.close()
        let response = PeerHello(
            identity: identity, expectedPeer: hello.identity.node, generation: PeerHello.process(of: lastGeneration),
            level: level)
        connection.sendFrame(response.frame(.welcome, allocator: connection.channel.allocator))
        report(link)
        // A restarted peer waits only briefly for this node to send back its `JournalMark`, so dial now instead of
        // waiting for the next redial.
        if replaced == nil { dial(link) }
    }

    /// If a peer is rejected for its boot counter, sends it the last journal position that it announced
    /// (`JournalMark`), so that it can detect a rollback of its data directory. A peer with a higher boot counter gets
    /// the mark too, because the connection to its previous process may stay open for longer than the peer waits for
    /// marks.
    private func sendMarkIfRolledBack(_ hello: PeerHello, on connection: PeerConnection) {
        guard hello.level >= ClusterLevel.journalMarks, let link = links[hello.identity.node], let mark = link.mark,
            mark.belongs(to: hello.identity), isCertified(connection, as: link),
            bootObjection(to: hello, on: connection) != nil
        else { return }
        var position = 0
        let frame = PeerCodec.frame(
            of: [.journal(.remembered(mark))], from: &position, allocator: connection.channel.allocator)
        if let frame { connection.sendFrame(frame.buffer) }
    }

    /// Handles the `JournalMark` that a peer sends before it rejects this node's boot counter.
    func receivedMark(of mark: JournalMark, on connection: PeerConnection) {
        guard case .dialled(let node) = connection.role, let link = links[node], isCertified(connection, as: link)
        else { return connection.close() }
        onEvent(.received(from: node, [.journal(.remembered(mark))]))
    }

    func isCertified(_ connection: PeerConnection, as link: PeerLink) -> Bool {
        certificates == nil || link.address.admits(connection.channel.credential())
    }

    /// Handles the welcome with which a peer accepts a connection that this node has dialed.
    func welcome(_ hello: PeerHello, on connection: PeerConnection) {
        guard case .dialled(let node) = connection.role, let link = links[node], link.outgoing === connection else {
            return connection.close()
        }
        guard hello.identity.node == node else {
            return reject(
                connection, link,
                "\(link.address.host):\(link.address.port) is node \(hello.identity.node), not \(node)")
        }
        if let objection = objection(to: hello, on: connection) { return reject(connection, link, objection) }
        guard link.boots.reach(hello.identity.boot) else {
            return reject(connection, link, Self.rollback(of: hello.identity, after: link.boots.confirmed))
        }
        adopt(hello, on: connection)
        closeOtherBoots(of: link)
        connection.outbox = link.outbox
        link.establishedAt = .now()
        link.lastReached = connection.channel.remoteAddress
        link.failure = nil
        report(link)
        connection.drain()
    }

    /// Handles a peer's rejection of this node. One side's cluster map may be out of date, so this node dials again,
    /// with the maximum delay.
    func refused(_ reason: String, on connection: PeerConnection) {
        guard case .dialled(let node) = connection.role, let link = links[node], link.outgoing === connection else {
            return connection.close()
        }
        // The rejecting peer has already logged the reason with the appropriate severity.
        reject(connection, link, "the peer rejected this node: \(reason)", level: .info)
    }

    private func reject(
        _ connection: PeerConnection, _ link: PeerLink, _ reason: String, level: Logger.Level = .warning
    ) {
        reportRejection(reason, level: level)
        link.redialDelay = settings.redialMaximum
        link.failure = reason
        connection.close()
    }

    private func adopt(_ hello: PeerHello, on connection: PeerConnection) {
        connection.node = hello.identity.node
        connection.boot = hello.identity.boot
        connection.generation = hello.generation
        connection.isEstablished = true
    }

    /// Returns why the sender of this hello is rejected because of its identity or certificate; `nil` if both are
    /// valid.
    private func objection(to hello: PeerHello, on connection: PeerConnection) -> String? {
        let other = hello.identity
        let who = "node \(other.node) (\(other.name))"
        guard hasIdentity else { return "\(who) connected before this node joined a cluster" }
        guard other.cluster == identity.cluster else { return "\(who) belongs to another cluster" }
        guard hello.expectedPeer == identity.node else {
            return "\(who) expected node \(hello.expectedPeer), but this is node \(identity.node)"
        }
        guard let link = links[other.node] else { return "\(who) is not in this node's cluster map" }
        guard isCertified(connection, as: link) else {
            return "\(who) presented a certificate that was not issued to \(link.address.name), or to an earlier node "
                + "of that name"
        }
        guard other.incarnation == link.address.incarnation else {
            return "\(who) has a different data directory than the one in the cluster map"
        }
        return nil
    }

    /// Returns why this process of a known peer is rejected: it was rolled back, or another process of the peer is
    /// connected. Returns `nil` if neither applies.
    private func bootObjection(to hello: PeerHello, on connection: PeerConnection) -> String? {
        let other: NodeIdentity = hello.identity
        guard let link = links[other.node] else { return nil }
        let host: String? = connection.channel.remoteAddress?.ipAddress
        let isOtherHost: Bool = link.incoming.map { $0.channel.remoteAddress?.ipAddress != host } ?? false
        switch link.boots.objection(
            toCaller: other.boot, reached: link.outgoing.flatMap { $0.isEstablished ? $0.boot : nil },
            isOtherProcess: link.isProcessAtAddress(hello.generation).map { !$0 } ?? isOtherHost)
        {
        case nil: return nil
        case .rolledBack: return Self.rollback(of: other, after: link.boots.highest)
        case .duplicate:
            return "node \(other.node) (\(other.name)) is still connected at \(link.address.place): the caller has "
                + "just replaced it, or runs on a copy of its data directory"
        }
    }

    private static func rollback(of other: NodeIdentity, after boot: UInt64) -> String {
        "node \(other.node) (\(other.name)) reported boot \(other.boot) after boot \(boot): its data directory was "
            + "rolled back"
    }

    /// Returns the reason to reject a connection if the same process has already opened a newer connection; otherwise
    /// `nil`.
    private func staleness(of hello: PeerHello) -> String? {
        guard let incoming = links[hello.identity.node]?.incoming, incoming.boot == hello.identity.boot,
            hello.generation <= incoming.generation
        else { return nil }
        return "node \(hello.identity.node) (\(hello.identity.name)) has opened a newer connection"
    }
}
