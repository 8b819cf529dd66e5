import KVDocuments
import KVEssentials
import KVPlacement
import KVProtocols
import Logging

/// Starts, cancels and completes the draining and removal of nodes.
struct Drains {
    let store: StateStore
    let monitor: NodeMonitor
    let tracker: MoveTaskTracker

    func drain(_ name: String) throws(ControllerError) {
        let node = try monitor.view.member(name)
        guard !node.isDraining else { return }
        try Dispensability.requireDispensable(.drain, node, monitor.view)
        try setDraining(node, removing: false)
        let replicaCount = tracker.beginDrain(of: node)
        store.events.log(
            .nodeDraining, .info, "Draining \(name): its replicas are moving to other nodes", node: name,
            ClusterEvent.Metrics(partitions: replicaCount))
    }

    func undrain(_ name: String) throws(ControllerError) {
        let node = try monitor.view.member(name)
        guard node.isDraining else { throw ControllerError(.conflict, "\(name) is not draining.") }
        try store.commit { state, map in
            guard let index = state.nodes.firstIndex(where: { $0.name == name }) else { return }
            state.nodes[index].isDraining = false
            state.nodes[index].isDrained = false
            state.nodes[index].isRemoving = false
            state.nodes[index].isRemovalDeferred = nil
            guard let position = map?.nodes.firstIndex(where: { $0.id == node.id }) else { return }
            map?.nodes[position].isDraining = false
        }
        // A drained node was reported as safe to stop. It may already have been stopped, although the controller has
        // not noticed yet.
        if node.isDrained { monitor.expectStop(of: node.id) }
        let replicaCount = monitor.view.replicaCount(node.id)
        let task = store.state.work.first { $0.kind == .drain && $0.node == node.id }
        let metrics = task.map {
            tracker.end($0, partitions: max(0, $0.partitions - replicaCount), now: monitor.view.now)
        }
        store.events.log(
            .nodeUndrained, .info,
            "The drain of \(name) was cancelled. The node keeps \(Wording.partitions(replicaCount))",
            node: name, metrics ?? ClusterEvent.Metrics(partitions: 0))
    }

    /// Starts draining the node, and marks it for removal once it has no replicas.
    /// - Parameter afterStop: whether the drained node stays a member until it stops. A later request can make a
    ///   deferred removal immediate, but cannot defer an immediate removal.
    func remove(_ name: String, afterStop: Bool) throws(ControllerError) {
        if store.clusterMap != nil, monitor.view.isKnownNonMember(name) { return try removeNonMember(name) }
        let node = try monitor.view.member(name)
        if node.isRemoving {
            if node.isRemovalDeferred == true, !afterStop { try setDraining(node, removing: true) }
            return
        }
        if store.clusterMap.map({ $0.partitions.contains { $0.contains(node.id) } }) ?? true {
            try Dispensability.requireDispensable(.drain, node, monitor.view)
        }
        try setDraining(node, removing: true, afterStop: afterStop)
        let replicaCount = tracker.beginDrain(of: node)
        store.events.log(
            .nodeDraining, .info, "Draining \(name) before removing it from the cluster", node: name,
            ClusterEvent.Metrics(partitions: replicaCount))
    }

    /// Handles a node's own request to leave. The node stays a member while it runs, so that it keeps serving its
    /// clients.
    func handleLeaveRequest(_ name: String) -> Departure {
        do throws(ControllerError) {
            try remove(name, afterStop: true)
            let node = try monitor.view.member(name)
            if node.isDrained { return Departure(.drained) }
            return Departure(.draining, "it still has \(Wording.partitions(monitor.view.replicaCount(node.id)))")
        } catch {
            // After any error but `.conflict`, report the node as draining: the request may have been saved despite the
            // error, and the node repeats the request in its next heartbeat.
            return Departure(error.code == .conflict ? .rejected : .draining, error.message)
        }
    }

    /// Removes a node that is not a member: a configured node that has never joined, or a node that a recovery has
    /// dropped.
    private func removeNonMember(_ name: String) throws(ControllerError) {
        let id: NodeID = try NodeRegistry(store: store, monitor: monitor).reserveID()
        var record = NodeRecord(NodeInfo(id: id, name: name, address: "", peerAddress: "", incarnation: 0, boot: 0))
        record.isRemoved = true
        try store.commit { [record] state, map in
            state.nodes.append(record)
            map?.removeDropped(name)
        }
        store.events.log(.nodeRemoved, .info, "\(name) was removed from the cluster", node: name)
    }

    private func setDraining(_ node: NodeRecord, removing: Bool, afterStop: Bool = false) throws(ControllerError) {
        try store.commit { state, map in
            guard let index = state.nodes.firstIndex(where: { $0.name == node.name }) else { return }
            state.nodes[index].isDraining = true
            state.nodes[index].isRemoving = removing
            state.nodes[index].isRemovalDeferred = afterStop ? true : nil
            guard let position = map?.nodes.firstIndex(where: { $0.id == node.id }) else { return }
            map?.nodes[position].isDraining = true
        }
    }

    func endDrains(_ map: ClusterMap, now: Int, onRemoval: (String) -> Void) {
        for record in store.state.members where record.isDraining {
            // A drain's task (its entry in `work`) is ended after `isDrained` is saved. A controller that stops in
            // between leaves the task behind, so a drained node may still have one.
            let hasTask = store.state.work.contains { $0.kind == .drain && $0.node == record.id }
            let removesNode: Bool =
                record.isRemoving && !(record.isRemovalDeferred == true && monitor.detector.isLive(record.id))
            guard !record.isDrained || removesNode || hasTask else { continue }
            guard !map.partitions.contains(where: { $0.contains(record.id) }), map.system?.contains(record.id) != true
            else { continue }
            do {
                try endDrain(of: record, removesNode: removesNode, now: now)
                if removesNode { onRemoval(record.name) }
            } catch {
                store.events.logger.debug("drain completion postponed", metadata: ["reason": "\(error)"])
            }
        }
    }

    private func endDrain(of node: NodeRecord, removesNode: Bool, now: Int) throws(ControllerError) {
        try store.commit { state, map in
            guard let index = state.nodes.firstIndex(where: { $0.name == node.name }) else { return }
            state.nodes[index].isDrained = true
            guard removesNode else { return }
            state.nodes[index].isRemoved = true
            state.nodes[index].retired.append(node.incarnation)
            map?.nodes.removeAll { $0.id == node.id }
        }
        let task = store.state.work.first { $0.kind == .drain && $0.node == node.id }
        let metrics =
            task.map { tracker.end($0, partitions: $0.partitions, now: now) } ?? ClusterEvent.Metrics(partitions: 0)
        if !node.isDrained {
            let durationText = metrics.durationMs.map { " after \(Wording.duration($0))" } ?? ""
            store.events.log(
                .nodeDrained, .info, "\(node.name) is drained\(durationText) and is safe to stop", node: node.name,
                metrics)
        }
        guard removesNode else { return }
        monitor.forget(node.id)
        store.events.log(.nodeRemoved, .info, "\(node.name) was removed from the cluster", node: node.name)
    }
}
