import KVProtocols
import KVStorage
import KVPeers
import Logging

extension Node {
    /// The result of one heartbeat.
    enum HeartbeatResult {
        /// The controller responded, and requested the next heartbeat after this many milliseconds, or at the usual
        /// interval if `nil`.
        case responded(nextInMilliseconds: Int?)
        /// The node adopted a new identity and must send another heartbeat now, because the identity takes effect only
        /// once a heartbeat has carried it.
        case resend
        case unreachable
        case stopped
    }

    /// How long an unreachable controller is assumed to be in an ordinary election. During this time heartbeats are
    /// retried early, and nothing is logged.
    private var controllerElectionMilliseconds: UInt64 { settings.controlAddress == nil ? 0 : 3_000 }

    /// Sends heartbeats to the controller until cancelled. The node keeps serving while the controller is unreachable.
    func runHeartbeatLoop() async {
        var wasReachable = true
        var respondedAt = Clocks.monotonicMilliseconds()
        while !Task.isCancelled {
            let started = Clocks.monotonicMilliseconds()
            var interval = settings.heartbeatMilliseconds
            let isElecting = started < respondedAt + controllerElectionMilliseconds
            switch await sendHeartbeat(logsFailure: wasReachable && !isElecting) {
            case .stopped: return
            case .resend: continue
            case .unreachable where isElecting: interval = min(interval, 100)
            case .unreachable: wasReachable = false
            case .responded(let next):
                if !wasReachable { logger.notice("controller reconnected") }
                (wasReachable, respondedAt) = (true, started)
                interval = HeartbeatExchange.interval(configured: settings.heartbeatMilliseconds, requested: next)
            }
            let elapsed = Clocks.monotonicMilliseconds() - started
            let remaining = Int64(interval) - Int64(elapsed)
            do { try await self.heartbeatTimer.sleep(milliseconds: max(10, remaining)) } catch { return }
        }
    }

    /// Reports this start of the node (its boot) to the controller before any peer learns of it, because a node whose
    /// data directory was rolled back must not vote. If the controller is unreachable, the node continues with its
    /// stored state, and the peers check the node's boot counter.
    func reportBoot() async {
        for _ in 0..<3 {
            guard case .resend = await sendHeartbeat(logsFailure: controllerElectionMilliseconds == 0) else {
                return
            }
        }
    }

    /// Stops the core if the controller has replaced this node with a new node.
    /// - Throws: `NodeReplaced` in that case, or the error from stopping the core.
    func stopIfReplaced() async throws {
        guard let reason = controllerSession.rejoinReason, !Task.isCancelled else { return }
        if let error = await core.stop() { throw error }
        throw NodeReplaced(reason: reason)
    }

    private func sendHeartbeat(logsFailure: Bool) async -> HeartbeatResult {
        guard let report = await performOnCore({ $0.report() }) else { return .stopped }
        watchdog.recordReport(report)
        do {
            var heartbeat = heartbeat(from: report)
            let holdingsRecipient = controllerSession.holdingsRecipient
            if holdingsRecipient != nil { heartbeat.holdings = await performOnCore { CoreReporter.holdings(of: $0) } }
            let reply = try await controller.heartbeat(heartbeat)
            controllerSession.markHoldingsDelivered(holdingsRecipient)
            return await handleReply(reply, report)
        } catch is CancellationError {
            return .stopped
        } catch {
            if logsFailure {
                logger.warning("controller unreachable", metadata: ["error": "\(error)"])
            }
            updateLinks(after: nil, report)
            return .unreachable
        }
    }

    /// Sends a heartbeat while the core is blocked. The reply is discarded, because only the core could act on it.
    private func reportBlockedCore(_ report: CoreReport) async {
        do {
            _ = try await controller.heartbeat(heartbeat(from: report))
        } catch {
            logger.debug("failed to report the blocked event loop", metadata: ["error": "\(error)"])
        }
    }

    /// Runs `body` on the core. If the core is blocked, ends all watches and reports the blockage to the controller.
    /// Returns `nil` if the core has stopped.
    private func performOnCore<Value: Sendable>(_ body: @escaping @Sendable (NodeCore) -> Value) async -> Value? {
        await watchdog.perform(on: core, logger: logger, body) { report in
            self.watchInbox.endAll()
            await self.reportBlockedCore(report)
        }
    }

    private func heartbeat(from report: CoreReport) -> Heartbeat {
        var heartbeat = heartbeatExchange.heartbeat(from: report)
        addUnreachablePeers(to: &heartbeat)
        let disk: Traffic.Disk? = report.statistics.flatMap { diskSize.usage($0.backend) }
        heartbeat.traffic?.disk = disk
        heartbeat.bytesFree = disk?.free
        let (backend, now) = (settings.backendLabel, Clocks.monotonicMilliseconds())
        heartbeat.backend = backend.type
        if backend.name != backend.type { heartbeat.backendName = backend.name }
        heartbeat.bytesReserved = report.statistics?.reservedBytes
        heartbeat.latency = latencyWindow.locked { $0.report(report.latency, of: backend, now: now) }
        return heartbeat
    }

    private func updateLinks(after reply: HeartbeatReply?, _ report: CoreReport) {
        guard
            let identity = report.identity.flatMap({ heartbeatExchange.copyGuard.updateLinkIdentity($0, after: reply) })
        else { return }
        network.update(identity: identity)
    }

    private func handleReply(_ reply: HeartbeatReply, _ report: CoreReport) async -> HeartbeatResult {
        guard let step = await performOnCore({ self.heartbeatExchange.apply(reply, to: $0) }) else { return .stopped }
        updateLinks(after: reply, report)
        let responded = HeartbeatResult.responded(nextInMilliseconds: reply.nextMilliseconds)
        if step != .ignored { network.update(missedBy: reply.missedBy ?? []) }
        switch step {
        case .ignored: return responded
        case .wait(let milliseconds): return .responded(nextInMilliseconds: milliseconds)
        case .replaced: return .stopped
        case .accepted: break
        case .newIdentity(let identity):
            guard await core.waitUntilDurable() else { return responded }
            network.update(identity: identity)
        }
        if let map = reply.map,
            let identity = await performOnCore({ self.heartbeatExchange.install(map, in: $0) }) ?? nil
        {
            publish(map, as: reply.node)
            if identity.incarnation != report.identity?.incarnation { network.update(identity: identity) }
        }
        return step == .accepted ? responded : .resend
    }
}
