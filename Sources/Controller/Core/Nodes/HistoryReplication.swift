import KVPlacement
import KVProtocols

/// The controller's side of keeping the traffic history across controllers. It sends the samples to a few nodes, whose
/// `HistoryCopy` returns them to the next controller. They are not stored, because an idle cluster would then
/// never stop writing.
struct HistoryReplication {
    private static let copyCount: Int = 5
    /// The number of nodes whose whole history fits in one message.
    static let nodesPerMessage: Int = 2
    /// Recent samples are sent again, because a reply can be lost, and a node's report can cover several samples.
    private static let overlapMilliseconds: Int = 15_000
    /// A copy that has had no update for this long is sent again from its start.
    private static let maximumLagMilliseconds: Int = 60_000

    /// For each node with a copy: its process, its last update, and the nodes whose past it has received.
    private var copies: [NodeID: (boot: UInt64, sentAt: Int, nodes: Set<NodeID>)] = [:]

    /// Takes the heartbeat's samples, and returns those for the reply.
    mutating func exchange(with heartbeat: Heartbeat, _ traffic: inout ClusterTraffic, _ view: ClusterView)
        -> [TrafficSample]?
    {
        let members: [NodeID] = view.state.members.map(\.id)
        let extended: Set<NodeID> = traffic.merge(heartbeat.history ?? [], of: Set(members), replacing: false)
        let holders: ArraySlice<NodeID> = members.filter(view.detector.isLive).prefix(Self.copyCount)
        let now: Int = traffic.now
        copies = copies.filter { holders.contains($0.key) && now - $0.value.sentAt <= Self.maximumLagMilliseconds }
        for holder in holders { copies[holder]?.nodes.subtract(extended) }
        guard holders.contains(heartbeat.node) else { return nil }
        if copies[heartbeat.node]?.boot != heartbeat.boot { copies[heartbeat.node] = nil }
        let (_, sentAt, known) = copies[heartbeat.node] ?? (heartbeat.boot, now, [])
        let added: ArraySlice<NodeID> = members.filter { !known.contains($0) }.prefix(Self.nodesPerMessage)
        copies[heartbeat.node] = (heartbeat.boot, now, known.intersection(members).union(added))
        let recent: [TrafficSample] = known.sorted().flatMap {
            traffic.samples(of: $0, from: sentAt - Self.overlapMilliseconds)
        }
        return added.flatMap { traffic.samples(of: $0) } + recent
    }
}
