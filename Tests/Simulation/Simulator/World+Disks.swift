import KVProtocols
import KVReplication

/// Disk faults.
extension World {
    /// Makes a node's transaction record unreadable after a restart, while other members still have it.
    func corruptRegisterSometimes(_ node: NodeID) {
        guard options.weather == .transactions, profile.policy.write > 1, nodes[index(node)].process == nil,
            [published.members, published.previous ?? published.members].allSatisfy({ $0.count > 1 }),
            random.chance(0.1),
            nodes.allSatisfy({ !$0.turn.store.visible.isRegisterCorrupt && !$0.turn.store.disk.isRegisterCorrupt })
        else { return }
        nodes[index(node)].turn.store.corruptRegister()
    }

    /// Fails a sync. No message that waits for it is ever sent, and the process halts until it is restarted after a
    /// delay. Some of its writes may still have reached the disk.
    func failSync(_ node: NodeID) {
        let place = index(node)
        guard nodes[place].process != nil, !nodes[place].isFailed else { return }
        note("\(node)'s sync fails")
        nodes[place].isFailed = true
        nodes[place].held = []
        for id in pending.keys.sorted() where pending[id]?.node == node { pending[id] = nil }
        let delay = random.around(random.pick([20_000, 500_000, 5_000_000]))
        queue.schedule(.restart(node), at: now + delay)
    }

    func fillDisk(_ node: NodeID) {
        let place = index(node)
        let isStuck = random.chance(0.5)
        note("\(node)'s disk is full\(isStuck ? " to the brim" : "")")
        nodes[place].fullUntil = max(now + random.below(2_000_000), nodes[place].fullUntil)
        if isStuck { nodes[place].stuckUntil = nodes[place].fullUntil }
        reportFullDisk(node)
    }

    /// Disks are rarely full together, so with some seeds a full node believes that they all are.
    func fullNodes(seenBy node: SimulatedNode) -> [NodeID] {
        if node.fullUntil > now, seed % 5 < 2 { return profile.nodes }
        return nodes.compactMap { $0.fullUntil > now ? $0.id : nil }
    }

    func reportFullDisk(_ node: NodeID) {
        let boot = nodes[index(node)].boot
        queue.schedule(.disk(node, boot: boot, isFull: true), at: now)
        queue.schedule(.disk(node, boot: boot, isFull: false), at: nodes[index(node)].fullUntil)
    }

    /// Corrupts one record of one node at a time, because more could be a loss that no replication survives.
    func corrupt(_ node: NodeID) {
        guard lostNode == nil, hasRedundancy else { return }
        if let corruptNode, nodes[index(corruptNode)].turn.store.hasCorruptRecord || corruptNode != node { return }
        let key = random.pick(profile.keys)
        let corruption = random.pick([SimulatedStore.Corruption.value, .version, .whole])
        guard nodes[index(node)].turn.store.spoil(key, corruption) else { return }
        corruptNode = node
        note("\(node)'s record of \(key) is damaged (\(corruption))")
        guard random.chance(0.5) else { return }
        let boot = nodes[index(node)].boot
        queue.schedule(.scrub(node, boot: boot), at: now + random.below(random.pick([1, 500_000, 3_000_000])))
    }

    /// The node reads all records when idle, and reports those that fail verification to its machine.
    func scrub(_ node: NodeID) {
        for key in nodes[index(node)].turn.store.scrub() {
            note("\(node)'s scrub finds the record of \(key) damaged")
            step(node, .corruptRecord(key))
        }
        step(node, .beginIntegrityCheck(isUrgent: false))
    }

    /// Wipes the node's disk, rolls it back or replaces it with another node's. The node's ID, under which its promises
    /// and records counted, is never reused. The controller assigns a new one, and the node starts with the disk's
    /// content.
    func replaceDisk(_ node: NodeID) {
        guard canLose(node) else { return }
        let place = index(node)
        crash(node)
        var image = SimulatedStore.Image(
            state: PartitionState(membership: .none, promised: .zero, purgeEpoch: 0))
        let number = NodeID(UInt32(nodes.count + 1))
        switch random.below(3) {
        case 0: note("\(node)'s disk is empty: it comes back as \(number)")
        case 1:
            image = nodes[place].backup ?? nodes[place].turn.store.disk
            note("\(node)'s disk is rolled back: it comes back as \(number)")
        default:
            let other = random.pick(profile.nodes)
            image = self.node(other).turn.store.disk
            note("\(node) has got a copy of \(other)'s disk: it comes back as \(number)")
        }
        nodes[place].isGone = true
        lostNode = node
        if corruptNode == node { corruptNode = nil }
        if image.digest != image.recomputedDigest { image = SimulatedStore.Image(state: .empty) }
        profile.nodes.removeAll { $0 == node }
        profile.nodes.append(number)
        addNode(number, image.state)
        nodes[index(number)].turn.store.replace(by: image)
        controller.replace(node, by: number, now: now)
        for peer in profile.nodes where peer != number {
            queue.schedule(.hint(peer, boot: self.node(peer).boot, peer: node, isBack: false), at: now)
        }
        queue.schedule(.restart(number), at: now + random.around(300_000))
    }

    /// A replica may be lost if every chosen record is on another intact disk, and the remaining members can form both
    /// kinds of quorum.
    func canLose(_ node: NodeID) -> Bool {
        if let lostNode, published.contains(lostNode) { return false }
        lostNode = nil
        guard profile.nodes.contains(node), !self.node(node).isGone else { return false }
        guard published.contains(node) else {
            // The replica may just have been moved away, and still count for members that do not know that yet.
            return false
        }
        let count = published.members.count
        let policy = profile.policy
        guard !published.isJoint, max(policy.writeQuorum(of: count), policy.readQuorum(of: count)) < count,
            policy.writeQuorum(of: count) >= 2
        else { return false }
        // A corrupt replica already counts as lost.
        if let corruptNode, corruptNode != node, !isIntact(corruptNode) { return false }
        let leader = published.members.first { self.node($0).isLeading }
        guard let leader, let machine = self.node(leader).process?.machine, machine.state.membership == published,
            machine.isSynced
        else { return false }
        return published.members.allSatisfy { self.node($0).turn.store.state.membership == published }
    }
}
