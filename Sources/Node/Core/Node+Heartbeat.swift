import KVProtocols
import KVStorage
import KVTransport
import Logging

extension Node {
    /// The result of one heartbeat.
    enum Beat {
        /// The controller answered and wants the next heartbeat after this many milliseconds; `nil`: at the usual
        /// interval.
        case answered(next: Int?)
        /// The node took a new identity, which counts only once the node has sent a heartbeat with it.
        case again
        case unreachable
        case stopped
    }

    /// Sends heartbeats to the controller until cancelled. The node works on while the controller is away.
    func heartbeats() async {
        var wasReachable = true
        while !Task.isCancelled {
            let started = Clocks.monotonicMilliseconds()
            var interval = settings.heartbeatMilliseconds
            switch await beat(isFirstFailure: wasReachable) {
            case .stopped: return
            case .again: continue
            case .unreachable: wasReachable = false
            case .answered(let next):
                if !wasReachable { logger.notice("the controller answers again") }
                wasReachable = true
                interval = Self.interval(usual: settings.heartbeatMilliseconds, wanted: next)
            }
            let spent = Clocks.monotonicMilliseconds() - started
            let rest = Int64(interval) - Int64(spent)
            do { try await self.rest.rest(milliseconds: max(10, rest)) } catch { return }
        }
    }

    /// The controller may ask for more frequent heartbeats, at most one every 50 ms, and never for less frequent ones:
    /// they are how it judges which nodes are alive.
    static func interval(usual: UInt64, wanted: Int?) -> UInt64 {
        guard let wanted else { return usual }
        return min(usual, UInt64(max(50, wanted)))
    }

    /// Reports this boot to the controller before any peer hears of it: a folder that was rolled back must not vote.
    /// When the controller is away the node goes on with what it knows, and its peers check its boot counter.
    func introduce() async {
        for _ in 0..<3 {
            guard case .again = await beat(isFirstFailure: true) else { return }
        }
    }

    /// Stops the core when a new member takes this node's place.
    /// - Throws: `NodeSucceeded` then, or what the clean stop throws.
    func endIfSucceeded() async throws {
        guard let reason = bond.successionReason, !Task.isCancelled else { return }
        if let error = await core.stop() { throw error }
        throw NodeSucceeded(reason: reason)
    }

    private func beat(isFirstFailure: Bool) async -> Beat {
        let report = await watchdog.report(of: core, logger: logger) { await self.reportBlockage($0) }
        guard let report else { return .stopped }
        do {
            var heartbeat = heartbeat(from: report)
            let owed = bond.owed
            if owed != nil { heartbeat.holdings = await core.perform { $0.holdings() } }
            let reply = try await controller.heartbeat(heartbeat)
            bond.delivered(owed)
            return await take(reply, report)
        } catch is CancellationError {
            return .stopped
        } catch {
            if isFirstFailure {
                logger.warning("the controller can't be reached", metadata: ["error": "\(error)"])
            }
            return .unreachable
        }
    }

    /// Discards the reply, because only the core could act on it.
    private func reportBlockage(_ report: CoreReport) async {
        do {
            _ = try await controller.heartbeat(heartbeat(from: report))
        } catch {
            logger.debug("failed to report the blocked event loop", metadata: ["error": "\(error)"])
        }
    }

    private func heartbeat(from report: CoreReport) -> Heartbeat {
        let identity = report.identity
        var heartbeat = Heartbeat(
            name: settings.name, node: identity?.node ?? NodeID(0), cluster: identity?.cluster ?? 0,
            incarnation: identity?.incarnation ?? 0, boot: identity?.boot ?? 0,
            durable: bond.shownPosition(report.durable),
            address: settings.address, peerAddress: settings.peerAddress, zone: settings.zone,
            mapEpoch: report.map?.epoch ?? 0, backend: settings.backend, health: health(report),
            keys: report.statistics?.backend.keys ?? 0, bytesOnDisk: report.statistics?.backend.bytesOnDisk ?? 0,
            leading: report.leading, version: settings.version, weight: settings.weight, level: ClusterLevel.newest,
            wallMilliseconds: Clocks.wallMilliseconds(), policy: settings.policy)
        heartbeat.clusterName = settings.clusterName
        noteLinks(in: &heartbeat)
        let (conditions, corruption) = (report.storageHealth.conditions, report.storageHealth.corruption)
        heartbeat.conditions = conditions.isEmpty ? nil : conditions
        heartbeat.corruption = corruption == CorruptionReport() ? nil : corruption
        if report.isLeaving { heartbeat.isStopping = true }
        heartbeat.unflushed = report.statistics.map { UInt64($0.overlayEntries) }
        heartbeat.mapChecksum = report.map.map(bond.checksum)
        heartbeat.setAside = bond.setAside(now: Clocks.monotonicMilliseconds())
        if bond.isTrafficDue(now: Clocks.monotonicMilliseconds()) {
            heartbeat.traffic = report.traffic
            heartbeat.traffic?.disk = report.statistics.flatMap { disk.disk($0.backend) }
        }
        return heartbeat
    }

    func health(_ report: CoreReport) -> Heartbeat.Health {
        var health = Heartbeat.Health(failure: report.failure, degradation: report.degradation)
        health.reasons += report.storageHealth.conditions.map(\.message)
        if report.storageHealth.blockedMilliseconds != nil { health.ok = false }
        if report.damaged > 0 {
            health.reasons.append(
                (report.damaged == 1 ? "1 damaged record waits" : "\(report.damaged) damaged records wait")
                    + " for a whole one from a replica; if that lasts, check the disk")
        }
        return health
    }

    /// Carries out the controller's answer, as far as this node heeds it.
    private func take(_ reply: HeartbeatReply, _ report: CoreReport) async -> Beat {
        let rest = Beat.answered(next: reply.nextMilliseconds)
        guard await heeds(reply, report) else { return rest }
        network.update(missedBy: reply.missedBy ?? [])
        // An operator's request to transfer leadership takes precedence over the backoff.
        if reply.isYielding == true { core.put(.perform { $0?.backoff.reset() }) }
        if let fence = reply.fence { return await obey(fence: fence) }
        tellOfFence(reply, report)
        switch reply.verdict {
        case .welcome:
            bond.welcomed()
            // A controller that lost its state, or runs on an old copy, does not know why this node was refused.
            if report.refusal != nil, reply.mapEpoch.map({ $0 >= report.map?.epoch ?? 0 }) ?? true {
                core.put(.refusal(nil))
            }
        case .refused:
            if report.refusal != reply.reason {
                logger.error("the controller refuses this node", metadata: ["reason": "\(reply.reason)"])
                core.put(.refusal(reply.reason))
            }
            return rest
        case .newIdentity:
            guard var identity = report.identity else { return rest }
            guard await core.perform({ !$0.holdsRecords }) == true else {
                // This may be the last intact copy, so the new member begins in an empty folder beside this one.
                bond.beginAnew(because: reply.reason)
                return .stopped
            }
            logger.notice(
                "the controller gives this node a new identity",
                metadata: ["kv.node": "\(reply.node)", "reason": "\(reply.reason)"])
            identity.cluster = reply.cluster
            identity.node = reply.node
            guard let adopted = await core.adopt(identity), await core.durable() else { return rest }
            network.update(identity: adopted)
        }
        if let map = reply.map, map.epoch >= report.fence {
            core.put(.map(map))
            take(level: map.level)
            network.update(peers: Self.peers(of: map, besides: reply.node))
            await showIncarnation(map, report)
        }
        return reply.verdict == .newIdentity ? .again : rest
    }

    /// Whether this node heeds the controller's answer. A node with neither a map nor a record heeds any controller.
    private func heeds(_ reply: HeartbeatReply, _ report: CoreReport) async -> Bool {
        var cluster = report.identity?.cluster ?? 0
        if reply.cluster != cluster, report.map == nil, await core.perform({ !$0.holdsRecords }) == true {
            cluster = 0
        }
        let (isHeeded, news) = bond.weigh(
            reply, cluster: cluster, epoch: max(report.map?.epoch ?? 0, report.fence),
            now: Clocks.monotonicMilliseconds())
        if let news { logger.warning("the controller is not heeded", metadata: ["reason": "\(news)"]) }
        return isHeeded
    }
}

extension Heartbeat.Health {
    /// A full or read-only disk is a limit, not a failure: nothing is lost, other members lead meanwhile, and it passes
    /// by itself, while copying the replicas elsewhere could fill disks that are nearly full too. The same holds while
    /// another program is in a transaction on the engine's files.
    init(failure: StorageError?, degradation: StorageError?) {
        var reasons: [String] = []
        if let failure { reasons.append("storage failed: \(failure.description)") }
        if let degradation { reasons.append("storage is degraded: \(degradation.description)") }
        let isLimit = [nil, .full, .readOnly, .inUse].contains(degradation?.code)
        self.init(ok: failure == nil && isLimit, reasons: reasons)
    }
}
