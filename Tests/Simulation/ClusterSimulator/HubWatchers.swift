import KVPeers
import KVProtocols
import KVReplication

@testable import KVNode
@testable import KVSimulator

/// Clients that watch through the `WatchHub` of any node. They are slow, and move to another node at any position.
///
/// Each must receive every write that was acknowledged after its last reset, except for renewals that keep the value.
/// The simulation turns the hubs itself, because a node delivers to tasks and event loops, which are not deterministic.
final class HubWatchers: @unchecked Sendable {
    private final class Client {
        let scope: WatchScope
        var cursor: WatchCursor?
        var connection: (hub: Hub, id: Int)?
        var isBehind = true
        var lastResetAt: UInt64?
        var received: [ChosenChange] = []

        init(_ scope: WatchScope) { self.scope = scope }
    }

    private final class Hub: @unchecked Sendable {
        /// The limits are small, so that watchers share feeds and detach from them.
        let hub = WatchHub(limits: .init(maximumExactFeeds: 1, maximumQueueBytes: 1_500))
        let process: NodeProcess
        var replies: [(poll: WatchPoll, reply: PeerReply?)] = []

        init(_ process: NodeProcess) { self.process = process }

        var now: UInt64 { process.deadline(after: 0) }
    }

    private unowned let cluster: SimulatedCluster
    private let time: Timeline
    private let clients: [Client]
    private var hubs: [Hub] = []
    private var lastID = 0

    init(_ cluster: SimulatedCluster) {
        self.cluster = cluster
        time = cluster.time
        let scopes = [([], false), ([], false), (Array("k1".utf8), false), (cluster.scenario.keys[0].bytes, true)]
        clients = scopes.map { Client(WatchScope(prefix: $0, isExactKey: $1, includesValues: true)) }
        time.every(20_000) { [self] in turn() }
    }

    /// Describes a change that a client still lacks, or a client that is not current.
    var problem: String? {
        for (number, client) in clients.enumerated() {
            guard !client.isBehind, let since = client.lastResetAt else { return "watcher \(number) is not current" }
            for call in cluster.clients.calls.flatMap(\.parts) where call.returned ?? 0 > since {
                guard case .written(let version, _, _, let sum) = call.outcome, let key = call.operation.key,
                    client.scope.matches(key), call.invoked > since, !cluster.clients.silentRenewals.contains(call.id)
                else { continue }
                var value: [UInt8]? = sum.map { Array(String($0).utf8) }
                if case .put(_, let written, _, _) = call.operation { value = written }
                // A new leader may report the write under a later version.
                let isReceived = client.received.contains {
                    $0.key == key && $0.record.version >= version && $0.record.value == value
                }
                if !isReceived { return "watcher \(number) got neither a reset nor \(call)" }
            }
        }
        return nil
    }

    private func turn() {
        hubs.removeAll { !$0.process.isAlive }
        for client in clients where client.connection?.hub.process.isAlive != true { connect(client) }
        for hub in hubs {
            let work = hub.hub.turn(exchange(&hub.replies, with: []), now: hub.now, routes: hub.process.core.watchers)
            for poll in work.polls {
                let deadline = hub.process.deadline(after: 2_500_000)
                hub.process.put(
                    .sendRequest(poll.node, poll.request, deadline: deadline) { hub.replies.append((poll, $0)) })
            }
            for (id, delivery) in work.deliveries {
                guard let client = clients.first(where: { $0.connection?.id == id }) else { continue }
                if let delivery { receive(delivery, at: client) } else { connect(client) }
            }
        }
    }

    private func connect(_ client: Client) {
        if let (hub, id) = client.connection.take() { hub.hub.leave(id) }
        client.isBehind = true
        guard let process = time.random.pick(cluster.hosts).process, process.core.cluster.map != nil else { return }
        if !hubs.contains(where: { $0.process === process }) { hubs.append(Hub(process)) }
        guard let hub = hubs.first(where: { $0.process === process }) else { return }
        lastID += 1
        client.connection = (hub, lastID)
        let partitions = client.scope.partitions(outOf: cluster.scenario.partitions)
        var start = WatchCursor(cluster: process.core.cluster.identity.cluster, partitions: cluster.scenario.partitions)
        if let cursor = client.cursor { start.versions[partitions] = cursor.versions[partitions] }
        hub.hub.join(lastID, client.scope, from: start, now: hub.now)
        hub.hub.markReady(lastID, now: hub.now)
    }

    private func receive(_ delivery: WatchDelivery, at client: Client) {
        for report in delivery.reports(targetBytes: 500) {
            if !report.changes.allSatisfy({ client.scope.matches($0.key) }) {
                time.fail(.watching, "a watcher got a change of another key")
            }
            time.count(.hubChanges, report.changes.count)
            client.received += report.changes
            (client.cursor, client.isBehind) = (report.cursor, report.isBehind)
            if report.isReset {
                time.count(.hubResets)
                client.lastResetAt = time.now
            }
            guard time.isInjectingFaults, time.random.chance(report.isPartial ? 0.3 : 0.05) else { continue }
            if report.isPartial { time.count(.hubResumesWithinDeliveries) }
            return connect(client)
        }
        guard let (hub, id) = client.connection else { return }
        time.after(time.isInjectingFaults ? time.duration(1, 1, 500) : 0) { hub.hub.markReady(id, now: hub.now) }
    }
}
