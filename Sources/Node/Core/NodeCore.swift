import KVProtocols
import KVReplication
import KVStorage
import KVTransport
import Logging

/// The single-threaded core of a node: steps the machines of its partitions, and does for them what they may not do
/// themselves: storage, messages, time. Confined to the event loop of `CoreLoop`; nothing in here locks or waits.
///
/// One turn takes all waiting commands, steps the machines, releases the messages whose records became durable, passes
/// everything staged to the journal as one batch, and each peer's messages to its link as one batch.
final class NodeCore {
    /// One partition on this node.
    final class Replica {
        var machine: PartitionMachine
        var turn: Turn<PartitionStore>
        var isTouched = false
        var mayBeginRepair = true
        var isCalm = false

        init(machine: PartitionMachine, store: PartitionStore) {
            self.machine = machine
            turn = Turn(store)
        }
    }

    /// A message that may leave only when the journal is durable up to a position.
    struct Held {
        let position: UInt64
        let partition: PartitionID
        let outgoing: Outgoing
    }

    /// The limit of answers to peers that wait for the journal; further ones are dropped. About 200 bytes each.
    static let maximumHeld = 65_536

    let settings: NodeSettings
    let storage: NodeStorage
    let links: any PeerLinks
    let logger: Logger
    /// Called when the move of a partition that this node leads has progressed.
    let onMoveProgress: @Sendable () -> Void

    var identity: NodeIdentity
    var map: ClusterMap?
    var fence = Fence()
    var replicas: [Replica?]
    var connected: Set<NodeID> = []
    /// When peers that have not connected since this start count as lost.
    var unmetDeadline: UInt64?
    /// Why the controller refused this node.
    var refusal: String?

    var now: UInt64 = 0
    var wall: UInt64 = 0
    var output = Output()
    var touched: [Int] = []
    var held: [Held] = []
    var heldHead = 0
    /// Messages from this node to itself, delivered within the same turn.
    var loopback: [(PartitionID, Outgoing)] = []
    /// The messages that leave at the end of the turn, for each peer that this turn or the previous one sent to. Peers
    /// are few, so a linear search is faster than hashing.
    private var outbox: [(node: NodeID, messages: [PeerMessage])] = []

    /// The last number given to an operation or question.
    private var lastID: UInt64 = 0
    var operations = PendingOperations()
    var questions = PeerQuestions()
    var watches = Watches()
    var lastMachineTick: UInt64 = 0
    /// When an operation of a client last arrived here, or its record from another leader.
    var servedAt: UInt64 = 0
    var journalWatch = JournalWatch()
    var lastDeadlineCheck: UInt64 = 0
    /// The last known leader of each partition that this node is no member of.
    var leaderHints: [NodeID?]
    var counters = CoreCounters()
    var traffic = Traffic()
    /// Writes whose way through the members is being noted.
    var traced: [WriteTrace] = []
    var durabilityWaiters: [(position: UInt64, completion: @Sendable (Bool) -> Void)] = []
    /// This is `true` until the node is told to stop.
    private var waitsForDurability = true
    var isStopped = false
    var departure = Departure()
    var lastScrub: ScrubPass?
    var audits = AuditScheduler()
    let scanBudget = ScanBudget()
    var expiries = ExpiryQueue()
    var detours = Detours()
    var isDegradationLogged = false
    var lacksFigures = false
    var isDiskFull = false
    var fullPeers = FullPeers()
    var backoff = LeadershipBackoff()
    let diskProbe: DiskProbe?
    /// Corrupt replicas, which neither vote nor lead until they are rebuilt from peers. A sole replica stays
    /// quarantined and serves only the keys that it can verify.
    var quarantined: Set<PartitionID> = []
    /// How often a replica was quarantined since the process started.
    var quarantines: UInt64 = 0

    init(
        settings: NodeSettings, storage: NodeStorage, identity: NodeIdentity, map: ClusterMap?,
        fence: UInt64 = 0, links: any PeerLinks, logger: Logger, diskProbe: DiskProbe? = nil,
        onMoveProgress: @escaping @Sendable () -> Void = {}
    ) {
        self.settings = settings
        self.storage = storage
        self.identity = identity
        self.map = map
        self.fence.epoch = fence
        self.links = links
        self.logger = logger
        self.diskProbe = diskProbe
        self.onMoveProgress = onMoveProgress
        replicas = [Replica?](repeating: nil, count: settings.partitions)
        leaderHints = [NodeID?](repeating: nil, count: settings.partitions)
        readClocks()
        restoreReplicas()
    }

    // MARK: - Turns

    func turn(_ batch: [CoreCommand]) {
        readClocks()
        counters.turns += 1
        for command in batch { handle(command) }
        if now >= lastMachineTick + 50 { tickMachines() }
        if now >= lastDeadlineCheck + 20 { checkDeadlines() }
        if let deadline = unmetDeadline, now >= deadline { giveUpUnmetPeers() }
        retryWaiting()
        continueAudits()
        watchDeparture()
        storage.tick(nowMilliseconds: now)
        watchRoom()
        endTurns()
        tellWatches()
        storage.commit()
        flushOutbox()
        while let first = durabilityWaiters.first,
            first.position <= storage.durable || storage.failure != nil || !waitsForDurability
        {
            durabilityWaiters.removeFirst()
            first.completion(first.position <= storage.durable)
        }
    }

    /// Releases the messages whose records became durable and ends the turn of every machine, until no further work
    /// results.
    private func endTurns() {
        releaseHeld()
        while !loopback.isEmpty || !touched.isEmpty {
            let messages = loopback
            loopback.removeAll(keepingCapacity: true)
            for (partition, outgoing) in messages {
                step(partition, .message(from: identity.node, outgoing.header, outgoing.message))
            }
            let ended = touched
            touched.removeAll(keepingCapacity: true)
            for index in ended {
                guard let replica = replicas[index] else { continue }
                replica.isTouched = false
                run(replica, .turnEnd)
            }
            releaseHeld()
        }
    }

    private func releaseHeld() {
        let durable = storage.durable
        while heldHead < held.count, held[heldHead].position <= durable {
            let entry = held[heldHead]
            heldHead += 1
            dispatch(entry.outgoing, of: entry.partition)
        }
        if heldHead == held.count {
            held.removeAll(keepingCapacity: true)
            heldHead = 0
        } else if heldHead >= 4_096 {
            held.removeFirst(heldHead)
            heldHead = 0
        }
    }

    private func handle(_ command: CoreCommand) {
        switch command {
        case .operation(let partition, let operation, let deadline, let completion):
            begin(partition, operation, deadline: deadline, from: .client(completion))
        case .ask(let node, let request, let deadline, let completion):
            ask(node, request, deadline: deadline, completion: completion)
        case .read(let partition, let key, let completion):
            completion(readLocally(partition, key))
        case .listLocally(let request, let completion):
            completion(listLocally(request))
        case .peer(let event):
            handle(event)
        case .storage(let event):
            handle(event)
        case .map(let map):
            adopt(map)
        case .identity(let identity, let completion):
            adopt(identity)
            completion(self.identity)
        case .whenDurable(let completion):
            durabilityWaiters.append((storage.appended, completion))
        case .stopWaiting:
            waitsForDurability = false
        case .distrust(let node, let partitions):
            for partition in partitions { distrust(node, partition) }
        case .report(let completion):
            completion(report())
        case .perform(let body):
            body(self)
        case .refusal(let reason):
            refusal = reason
            if reason != nil { stepAll(.resign) }
        case .leave(let completion):
            leave(completion)
        case .finish(let completion):
            finish(completion)
        case .stop(let completion):
            stop(completion)
        }
    }

    func newID() -> UInt64 {
        lastID += 1
        return lastID
    }

    private func tellWatches() {
        watches.tell(now: now) { partition, version, limit in
            guard let replica = replicas[Int(partition.rawValue)] else { return nil }
            return replica.machine.changes(after: version, limit: limit, now: now, store: replica.turn.store)
        }
    }

    private func readClocks() {
        now = Clocks.monotonicMilliseconds()
        wall = Clocks.wallMilliseconds()
    }

    // MARK: - Messages

    func dispatch(_ outgoing: Outgoing, of partition: PartitionID) {
        if outgoing.to == identity.node {
            loopback.append((partition, outgoing))
        } else {
            post(.machine(partition, outgoing.header, outgoing.message), to: outgoing.to)
        }
    }

    func post(_ message: consuming PeerMessage, to node: NodeID) {
        if let index = outbox.firstIndex(where: { $0.node == node }) {
            outbox[index].messages.append(message)
        } else {
            outbox.append((node, [message]))
        }
    }

    private func flushOutbox() {
        outbox.removeAll { $0.messages.isEmpty }
        for index in outbox.indices {
            let (node, messages) = outbox[index]
            // The next turn will probably send as many messages.
            outbox[index].messages = []
            outbox[index].messages.reserveCapacity(messages.count)
            links.send(messages, to: node)
        }
    }

    private func stop(_ completion: @Sendable (StorageError?) -> Void) {
        stepAll(.resign)
        endTurns()
        for id in operations.all.keys.sorted() { abandon(id, .failed) }
        flushOutbox()
        questions.end()
        watches.end()
        isStopped = true
        do {
            try storage.stop()
            completion(nil)
        } catch {
            completion(error)
        }
    }
}
