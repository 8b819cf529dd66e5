import KVDocuments
import KVPlacement
import KVProtocols

/// Reports where keys are stored, and which nodes should receive requests.
struct RoutingReport {
    let view: ClusterView

    /// The location of a key.
    /// - Throws: `ControllerError`: `.badKey` if the text is not a valid key, `.notReady` before the first map.
    func map(key text: String) throws(ControllerError) -> KeyMapDocument {
        let key: Key
        do { key = try Key(text) } catch { throw ControllerError(.badKey, error.description) }
        let map = try view.currentMap()
        let partition = Int(map.partition(of: key).rawValue)
        let membership = map.partitions[partition]
        var addresses: [String: String] = [:]
        for member in membership.members { addresses[view.name(of: member)] = map.node(member)?.address }
        return KeyMapDocument(
            key: text, slot: Int(Slot(of: key).rawValue), partition: partition, epoch: membership.epoch,
            primary: membership.members.first.map(view.name) ?? "",
            leader: view.leaders()[partition].map { view.name(of: $0.node) },
            replicas: membership.members.map(view.name), addresses: addresses)
    }

    /// The whole map, with node names instead of IDs.
    /// - Throws: `ControllerError.notReady` before the first map.
    func map() throws(ControllerError) -> MapDocument {
        let map = try view.currentMap()
        let leaders = view.leaders()
        return MapDocument(
            cluster: map.name, clusterID: String(map.cluster), epoch: map.epoch,
            policy: MapDocument.Policy(
                replicas: map.policy.replicas, writeQuorum: map.policy.write, readQuorum: map.policy.read),
            nodes: map.nodes.map { node in
                MapDocument.Node(
                    name: node.name, id: node.id.rawValue, address: node.address, peerAddress: node.peerAddress,
                    zone: node.zone, draining: node.isDraining, publicURL: view.settings.publicURLs[node.name])
            },
            partitions: map.partitions.enumerated().map { index, membership in
                MapDocument.Partition(
                    partition: index, epoch: membership.epoch, members: membership.members.map(view.name),
                    previous: membership.previous?.map(view.name), leader: leaders[index].map { view.name(of: $0.node) }
                )
            })
    }

    /// Nodes that are up, in the order of the configuration file.
    func reachableNodes() -> [NodeEndpoint] {
        let unreliable = unreliableNodeNames()
        let members = view.orderedNodes.filter { view.detector.isLive($0.id) }.map { member in
            NodeEndpoint(name: member.name, address: member.address, isUnreliable: unreliable.contains(member.name))
        }
        return members
    }

    /// The names of the live nodes to avoid when forwarding requests: nodes that are stopping, unresponsive or cut off
    /// from most of their peers, or whose heartbeat is overdue.
    func unreliableNodeNames() -> Set<String> {
        let now = view.now
        let maximumHeartbeatAge = max(1_000, 2 * view.settings.heartbeatMilliseconds + 200)
        let unreliable = view.state.members.filter { member in
            guard view.detector.isLive(member.id), let status = view.detector.status(of: member.id) else {
                return false
            }
            let report = view.heartbeats[member.id]
            let others = view.state.members.filter { $0.id != member.id && view.detector.isLive($0.id) }
            // A link needs both directions, and only the node that dials reports a failure.
            let unreachablePeers = others.filter { other in
                report?.unreachable?.contains(other.id) == true
                    || view.heartbeats[other.id]?.unreachable?.contains(member.id) == true
            }
            let isInMinority = 2 * unreachablePeers.count > others.count
            return report?.isStopping == true || isInMinority || view.isUnresponsive(member.id)
                || now - status.lastHeartbeatAt > maximumHeartbeatAge
        }
        return Set(unreliable.map(\.name))
    }
}
