import KVDocuments
import KVPlacement
import KVProtocols

/// Applies admission decisions to the stored node records.
struct NodeRegistry {
    let store: StateStore
    let monitor: NodeMonitor

    /// Reserves the next node ID. The reservation is durable, so that no ID is ever assigned twice.
    func reserveID() throws(ControllerError) -> NodeID {
        let id = NodeID(store.state.nextNode)
        guard id.rawValue < .max else {
            throw ControllerError(.conflict, "No node ID is left. Restore a backup into a new cluster.")
        }
        try store.commit { state, _ in state.nextNode += 1 }
        return id
    }

    /// Registers a node as a member once it has accepted its new node ID. From now on, any replicas under the node's
    /// previous ID are considered lost.
    func register(_ heartbeat: Heartbeat, id: NodeID, now: Int) throws(ControllerError) {
        let old = store.state.node(named: heartbeat.name)
        var record = NodeRecord(heartbeat, id: id)
        if let old {
            // `retired` lists the incarnations (data directories) that must not rejoin. Keep the heartbeat's own
            // incarnation out of that list, because a removed node that stores no data rejoins with the same data
            // directory.
            record.retired = old.retired.filter { $0 != heartbeat.incarnation }
            if old.incarnation != record.incarnation { record.retired.append(old.incarnation) }
            record.retired.removeFirst(max(0, record.retired.count - NodeRecord.maximumRetiredIncarnations))
            record.isDraining = old.isDraining && !old.isRemoved
            record.isRemoving = old.isRemoving && !old.isRemoved
            record.isRemovalDeferred = record.isRemoving ? old.isRemovalDeferred : nil
        }
        // Keep `certifiedSince` only if the invitation is the same, because a new invitation also replaces the node's
        // certificate.
        if let old, !old.isRemoved, old.invitation == record.invitation {
            record.certifiedSince = old.certifiedSince
        } else if store.clusterMap != nil {
            record.certifiedSince = heartbeat.certificateStart
        }
        try store.commit { [record] state, map in
            state.nodes.removeAll { $0.name == record.name }
            state.nodes.append(record)
            state.invitations?.removeAll { $0.name == record.name }
            if let old, map?.partitions.contains(where: { $0.contains(old.id) }) == true {
                state.former.append(FormerNode(id: old.id, name: old.name))
            }
            // A drain of the old node becomes a re-replication of its lost replicas.
            if let old { state.convertDrainToRepair(old.id) }
            map?.nodes.removeAll { $0.id == old?.id }
            map?.nodes.append(record.info)
            map?.nodes.sort { $0.id < $1.id }
            map?.removeDropped(record.name)
        }
        if let old, !old.isRemoved {
            let previousBackend = monitor.lastHeartbeats[old.id]?.backend ?? heartbeat.backend
            let backendChangeText =
                previousBackend == heartbeat.backend
                ? "" : " and the backend \(heartbeat.backend) instead of \(previousBackend)"
            monitor.forget(old.id)
            store.events.log(
                .nodeReplaced, .warning,
                "\(record.name) rejoined with a different data directory\(backendChangeText). It starts empty with node "
                    + "ID \(id); the replicas of node ID \(old.id) are lost", node: record.name,
                ClusterEvent.Metrics(partitions: monitor.view.replicaCount(old.id)))
        } else {
            store.events.log(
                .nodeJoined, .info, "\(record.name) at \(record.address) joined with node ID \(id)", node: record.name)
        }
        monitor.recordHeartbeat(heartbeat, hasJustStarted: true, now: now)
    }

    /// Updates the member's node record from its heartbeat, and passes the heartbeat to the monitor.
    func recordHeartbeat(_ heartbeat: Heartbeat, now: Int) throws(ControllerError) {
        guard let index = store.state.nodes.firstIndex(where: { $0.name == heartbeat.name }) else { return }
        let old = store.state.nodes[index]
        var new = old
        new.invitation = heartbeat.ticket?.invitation
        new.boot = max(old.boot, heartbeat.boot)
        new.durable = max(old.durable, heartbeat.durable)
        new.address = heartbeat.address
        new.peerAddress = heartbeat.peerAddress
        new.controlAddress = heartbeat.controlAddress
        new.zone = heartbeat.zone
        new.weight = heartbeat.weight
        new.launch = NodeRecord.launch(of: heartbeat)
        if new.info != old.info, !store.isReadOnly {
            try store.commit { [new] state, map in
                state.nodes[index] = new
                guard let position = map?.nodes.firstIndex(where: { $0.id == new.id }) else { return }
                map?.nodes[position] = new.info
            }
            if new.boot > old.boot, monitor.detector.isLive(new.id) {
                store.events.log(.nodeUp, .info, "\(new.name) restarted (boot \(new.boot))", node: new.name)
            }
        } else if new != old {
            store.updateAndSaveLater { $0.nodes[index] = new }
        }
        // A higher boot counter alone does not mean that the process has just started. If it already leads partitions,
        // it may have run for a long time while the controller was down.
        monitor.recordHeartbeat(heartbeat, hasJustStarted: new.boot > old.boot && heartbeat.leading.isEmpty, now: now)
    }
}
