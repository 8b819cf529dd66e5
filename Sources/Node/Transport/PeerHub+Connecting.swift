internal import KVPeers
internal import KVProtocols
internal import KVSecurity
internal import Logging
internal import NIOCore
internal import NIOPosix

/// Opens and closes connections.
extension PeerHub {
    // MARK: - Startup

    /// Starts listening, then dials every known peer. Returns the port on which it listens.
    func listen(host: String, port: Int) -> EventLoopFuture<Int> {
        guard phase == .idle else {
            return loop.makeFailedFuture(
                phase == .closed
                    ? PeerNetworkError(.closed, "the peer network was shut down")
                    : PeerNetworkError(.started, "the peer network was already started"))
        }
        phase = .starting
        let binding = ServerBootstrap(group: loop)
            .serverChannelOption(.backlog, value: 256)
            .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
            .serverChannelInitializer { $0.closeOnExecFuture() }
            .childChannelOption(.tcpOption(.tcp_nodelay), value: 1)
            .childChannelInitializer { channel in self.prepare(channel, role: .accepted) }
            .bind(host: host, port: port)
            .assumeIsolated()
            .flatMap { channel -> EventLoopFuture<Int> in
                guard self.phase == .starting else {
                    return channel.close().flatMapThrowing { () -> Int in
                        throw PeerNetworkError(.closed, "the peer network was shut down during startup")
                    }
                }
                self.phase = .running
                self.listener = channel
                self.startTicking()
                for link in self.links.values { self.dial(link) }
                return self.loop.makeSucceededFuture(channel.localAddress?.port ?? port)
            }
            .nonisolated()
        self.bindResult = binding
        return binding
    }

    /// Adds a connection's handler to a new channel. Rejects an inbound connection if too many have not completed their
    /// handshake, and rejects all connections during shutdown.
    func prepare(_ channel: any Channel, role: PeerConnection.Role) -> EventLoopFuture<Void> {
        channel.closeOnExec()
        let isInbound = role == .accepted
        guard phase == .running,
            !isInbound
                || connections.values.count(where: { $0.role == .accepted && !$0.isEstablished })
                    < settings.maximumUnidentified
        else { return loop.makeFailedFuture(ChannelError.inappropriateOperationForState) }
        let connection = PeerConnection(role: role, channel: channel, hub: self)
        let key = ObjectIdentifier(channel)
        connections[key] = connection
        channel.closeFuture.assumeIsolated().whenComplete { _ in self.connections[key] = nil }
        return channel.eventLoop.makeCompletedFuture {
            let pipeline = channel.pipeline.syncOperations
            certificates?.track(channel, isPeer: true)
            if let certificates { try pipeline.addHandler(certificates.peerHandler(isInbound: isInbound)) }
            try pipeline.addHandler(connection)
        }
    }

    /// Handles a closed connection, whichever side has closed it.
    /// - Parameter dropped: the number of messages that the connection had not sent yet.
    func handleClosed(_ connection: PeerConnection, dropped: Int) {
        guard let node = connection.node, let link = links[node] else {
            return linkState.updateCounters { $0.dropped += UInt64(dropped) }
        }
        var droppedCount = dropped
        if link.outgoing === connection {
            link.outgoing = nil
            link.dialFailure =
                link.dialFailure
                ?? (connection.isEstablished ? "the connection was closed" : "the peer is not responding")
            droppedCount += link.outbox.close()
            reportStateChange(link)
            redialLater(link)
        } else if link.incoming === connection {
            link.incoming = nil
            reportStateChange(link)
        }
        if droppedCount > 0 { linkState.updateCounters { $0.dropped += UInt64(droppedCount) } }
    }

    // MARK: - Timers

    private func startTicking() {
        let interval = TimeAmount(min(settings.ping, settings.readTimeout) / 4)
        tickedAt = .now()
        ticker = loop.scheduleRepeatedTask(initialDelay: interval, delay: interval) { _ in self.tick() }
    }

    /// Pings on connections without recent output, and closes those without recent input.
    private func tick() {
        let now = NIODeadline.now()
        // A late tick means that this process was paused or busy. It proves nothing about the peers, whose messages may
        // not have been read yet.
        let wasDelayed = now - tickedAt > TimeAmount(settings.readTimeout / 2)
        tickedAt = now
        let intervals = KeepAlive.Intervals(settings)
        let isIdlePingTick = now >= nextIdlePingsAt
        if isIdlePingTick { nextIdlePingsAt = now + intervals.idleDialerPingInterval }
        for connection in Array(connections.values) {
            guard !connection.isClosed else {
                // The connection was closed, but its channel is still open because the peer is not reading the
                // rejection reason. Stop waiting for that frame to be sent.
                connection.channel.close(promise: nil)
                continue
            }
            guard connection.isEstablished else {
                if !wasDelayed, now - connection.openedAt >= intervals.timeout { timeOut(connection) }
                continue
            }
            connection.outbox?.tick()
            if wasDelayed { connection.keepAlive.hasReceived = true }
            switch connection.keepAlive.tick(now: now, intervals, isIdlePingTick: isIdlePingTick) {
            case .none: break
            case .ping: connection.sendImmediately(PeerControlFrame.ping(allocator: connection.channel.allocator))
            case .idlePing:
                connection.sendImmediately(PeerControlFrame.ping(isIdle: true, allocator: connection.channel.allocator))
            case .largePings: connection.sendLargePings()
            case .close: timeOut(connection)
            }
        }
        for link in links.values where !link.isReportedUp || link.isFailureLogged { updateFailure(link, now: now) }
    }

    private func timeOut(_ connection: PeerConnection) {
        logger.debug(
            "peer connection timed out", metadata: ["kv.peer_id": "\(connection.node.map(\.description) ?? "unknown")"])
        connection.close()
        // If the outgoing connection to the same peer is idle, it is probably dead too, but would take much longer to
        // time out.
        if let outgoing = connection.node.flatMap({ links[$0]?.outgoing }), outgoing.keepAlive.isIdle {
            outgoing.close()
        }
    }

    // MARK: - Shutdown

    /// Closes everything. The future completes once nothing is open.
    func shutDown() -> EventLoopFuture<Void> {
        phase = .closed
        nameResolver.close()
        ticker?.cancel()
        ticker = nil
        var pendingFutures: [EventLoopFuture<Void>] = dials.values.map { $0.map { _ in } }
        pendingFutures += backgroundTasks.values
        pendingFutures += connections.values.map { $0.channel.closeFuture }
        if let bindResult { pendingFutures.append(bindResult.map { _ in }) }
        if let listener {
            pendingFutures.append(listener.closeFuture)
            listener.close(promise: nil)
        }
        for link in links.values { link.scheduledRedial?.cancel() }
        for connection in Array(connections.values) { connection.close() }
        links = [:]
        return EventLoopFuture.andAllComplete(pendingFutures, on: loop)
    }
}
