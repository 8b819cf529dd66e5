import KVProtocols
import KVReplication

/// The state that a crash destroys.
final class SimulatedProcess {
    private(set) var machine: PartitionMachine
    /// The machine's leading ballot after its last step. It is read so often that copies of the machine would cost more
    /// than its steps.
    private(set) var leadingBallot: Ballot?

    init(_ machine: PartitionMachine, verifiesReads: Bool) {
        self.machine = machine
        self.machine.verifiesReads = verifiesReads
    }

    func step(_ input: Input, in turn: inout Turn<SimulatedStore>) {
        leadingBallot = Self.step(&machine, input, in: &turn)
    }

    func note(fullNodes: [NodeID]) { machine.fullNodes = fullNodes }

    func checkInvariants() -> [String] { leadingBallot == nil ? [] : machine.checkInvariants() }

    func changes(after version: Version?, limit: Int, now: UInt64, store: SimulatedStore) -> Changes {
        machine.changes(after: version, limit: limit, now: now, store: store)
    }

    private static func step(
        _ machine: inout PartitionMachine, _ input: Input, in turn: inout Turn<SimulatedStore>
    ) -> Ballot? {
        machine.step(input, in: &turn)
        return machine.leadingBallot
    }
}

/// One node: its disk survives a crash, its process does not.
final class SimulatedNode {
    let id: NodeID
    var turn: Turn<SimulatedStore>
    var process: SimulatedProcess?
    /// Counts the starts of the process. Events from an earlier boot are ignored.
    var boot = 0
    var pausedUntil: UInt64 = 0
    var isSyncing = false
    var slowDiskUntil: UInt64 = 0
    var fullUntil: UInt64 = 0
    /// Until this time the disk is completely full, so nothing becomes durable, not even a promise.
    var stuckUntil: UInt64 = 0
    /// A sync failed, so the process halts until it is restarted.
    var isFailed = false
    /// The disk is lost, and this member with it. It is never restarted.
    var isGone = false
    /// An earlier image of the disk.
    var backup: SimulatedStore.Image?
    /// Messages that may be sent once the store is durable up to `position`.
    var held: [(position: UInt64, outgoing: [Outgoing])] = []
    var turnIsOpen = false
    /// The local clock: its start, and its speed in thousandths.
    var clockStart: UInt64
    var clockSpeed: UInt64
    var wallOffset: UInt64

    init(id: NodeID, store: SimulatedStore, clockStart: UInt64, clockSpeed: UInt64, wallOffset: UInt64) {
        self.id = id
        turn = Turn(store)
        self.clockStart = clockStart
        self.clockSpeed = clockSpeed
        self.wallOffset = wallOffset
    }

    var isLeading: Bool { process?.leadingBallot != nil }

    /// The monotonic clock, in milliseconds.
    func clock(_ now: UInt64) -> UInt64 { clockStart + now * clockSpeed / 1_000_000 }
    /// This node's wall clock, in milliseconds since 1970.
    func wallTime(_ now: UInt64) -> UInt64 { wallOffset + now / 1_000 }
}

/// Processes and their disks.
extension World {
    func addNode(_ id: NodeID, _ state: PartitionState) {
        let store = SimulatedStore(state: state)
        nodes.append(
            SimulatedNode(
                id: id, store: store, clockStart: random.below(1 << 40), clockSpeed: random.pick([1_000, 950, 1_050]),
                wallOffset: 1_000_000 + random.below(random.pick([1, 100, 3_000]) as UInt64)))
    }

    func start(_ id: NodeID) {
        let node = node(id)
        guard !node.isGone else { return }
        node.boot += 1
        node.isSyncing = false
        node.isFailed = false
        node.held = []
        node.turnIsOpen = false
        node.process = SimulatedProcess(
            PartitionMachine(
                node: id, policy: profile.policy, settings: profile.settings,
                seed: seed &* 1_000_003 &+ UInt64(id.rawValue) &* 8_191 &+ UInt64(node.boot), now: node.clock(now),
                store: node.turn.store),
            verifiesReads: [.corruption, .controller].contains(options.weather) || seed % 4 != 0)
        note("\(id) starts")
        queue.schedule(.tick(id, boot: node.boot), at: now + random.below(50_000))
        if node.fullUntil > now { reportFullDisk(id) }
        // On every second boot, claims that no client is waiting. The leader then sends members their missing records
        // concurrently.
        if node.boot % 2 == 0 { step(id, .repair(isAllowed: true, hasNoClientLoad: true)) }
    }

    func crash(_ id: NodeID) {
        let node = node(id)
        guard node.process != nil else { return }
        let staged = node.turn.store.staged.count
        let kept = random.below(staged + 1)
        note("\(id) crashes; \(kept) of \(staged) staged changes reached the disk")
        node.process = nil
        node.isFailed = false
        node.boot += 1
        node.pausedUntil = 0
        node.turn.store.crash(keeping: kept)
        if node.backup == nil || now & 1 == 0 { node.backup = node.turn.store.disk }
        for operation in pending.keys.sorted() where pending[operation]?.node == id { pending[operation] = nil }
    }

    /// Passes one input to a machine, and handles its output.
    func step(_ id: NodeID, _ input: Input) {
        let node = node(id)
        guard let process = node.process, !node.isFailed else { return }
        let before = node.turn.store.appended
        let led = process.leadingBallot
        let state = node.turn.store.visible.state
        output.removeAll()
        node.turn.now = node.clock(now)
        node.turn.store.hasTimeInTurn = overrunChance?.chance(0.3) != true
        node.turn.store.hasJournalSpace = node.fullUntil <= now
        process.note(fullNodes: fullNodes(seenBy: node))
        swap(&node.turn.output, &output)
        process.step(input, in: &node.turn)
        swap(&node.turn.output, &output)
        if let broken = output.violation { return violation(.safetyChecks, "\(id): \(broken.rawValue)") }
        if let text = process.checkInvariants().first { violation(.invariants, "\(id): \(text)") }
        if case .turnEnd = input {} else { openTurn(node) }
        hash.add(UInt64(id.rawValue))
        let ballot = process.leadingBallot
        if ballot != led { leads(node, under: ballot) }
        let appended = node.turn.store.appended
        if appended > before { inspect(node, count: Int(appended - before)) }
        for outgoing in output.immediate { send(outgoing, from: node) }
        if !output.afterPersist.isEmpty {
            if node.turn.store.durable == appended {
                for outgoing in output.afterPersist { send(outgoing, from: node) }
            } else {
                node.held.append((appended, output.afterPersist))
            }
        }
        beginSync(node)
        for reply in output.replies { responded(reply, by: id, under: state) }
    }

    private func leads(_ node: SimulatedNode, under ballot: Ballot?) {
        guard let ballot else { return note("\(node.id) leads no longer") }
        report.metrics.elections += 1
        note("\(node.id) LEADS under \(ballot)")
        if let other = leaders.updateValue((node.id, node.boot), forKey: ballot) {
            violation(.ballots, "\(node.id) leads under \(ballot), under which \(other.node) has led before")
        }
    }

    private func openTurn(_ node: SimulatedNode) {
        guard !node.turnIsOpen else { return }
        node.turnIsOpen = true
        let delay: UInt64 = random.chance(0.7) ? 0 : random.below(1_000)
        queue.schedule(.turnEnd(node.id, boot: node.boot), at: now + delay)
    }

    private func beginSync(_ node: SimulatedNode) {
        guard !node.isSyncing, node.turn.store.durable < node.turn.store.appended else { return }
        node.isSyncing = true
        var delay = random.around(profile.sync)
        if node.slowDiskUntil > now { delay += random.below(600_000) }
        if node.stuckUntil > now { delay += node.stuckUntil - now }
        queue.schedule(.synced(node.id, boot: node.boot, upTo: node.turn.store.appended), at: now + delay)
    }

    func synced(_ id: NodeID, boot: Int, upTo position: UInt64) {
        let node = node(id)
        guard node.boot == boot, !node.isFailed else { return }
        node.isSyncing = false
        node.turn.store.sync(upTo: position)
        note("\(id) is durable up to \(position)")
        let free = node.held.prefix { $0.position <= position }
        node.held.removeFirst(free.count)
        for (_, outgoing) in free {
            for message in outgoing { send(message, from: node) }
        }
        beginSync(node)
    }
}
