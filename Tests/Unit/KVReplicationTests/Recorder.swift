import KVProtocols
import KVReplication

@testable import KVSimulator

/// Runs a script and records a transcript, with one line per event.
///
/// A message is recorded when it arrives or is lost, followed by the receiver's reaction, so each line has its cause
/// above it. A disk takes as long as a message, and messages that wait for the disk are sent afterwards.
final class Recorder {
    private enum Event {
        case message(Script.Parcel)
        case synced(NodeID)
    }

    /// The parts of a leader's state that a transcript shows. They are read here and not in `observe`, where a copy of
    /// the machine crashes the optimizer of Swift 6.3.1.
    private struct Role {
        let ballot: Ballot?
        let isSynced: Bool

        init(of machine: PartitionMachine?) {
            ballot = machine?.leadingBallot
            isSynced = machine?.isSynced ?? false
        }
    }

    /// Node 4 is not a member until a story adds it.
    let script = Script(nodes: 4)
    private(set) var lines: [String] = []
    private var events: [Event] = []
    /// Whether anything has happened since the last narration line, so that the next one begins a paragraph.
    private var hasPlayed = true

    // MARK: - Story actions

    /// Runs the story's prelude without recording it, and begins the transcript with the resulting state.
    func begin(after prelude: (Script) -> Void = { _ in }) {
        prelude(script)
        script.stuckDisks = Set(script.nodes)
        noteScene()
    }

    /// Omits events that a reader has seen before, and continues with the resulting state.
    func skip(milliseconds: UInt64) {
        let told = lines
        let end = script.now + milliseconds
        wait { script.now >= end }
        lines = told + ["", "\(milliseconds) ms later"]
        noteScene()
    }

    func ask(_ operation: Operation, at number: UInt32) {
        let node = NodeID(number)
        let id = script.nextOperation + 1
        happens("client asks \(node): #\(id) \(TraceFormat.text(operation))", at: node) {
            _ = $0.ask(operation, at: node)
        }
    }

    func publish(_ membership: Membership, to numbers: [UInt32]) {
        for node in numbers.map({ NodeID($0) }) {
            happens("the controller tells \(node): \(TraceFormat.text(membership))", at: node) {
                $0.step(node, .membership(membership))
            }
        }
    }

    func tell(_ numbers: [UInt32], thatIsLost lost: UInt32) {
        for node in numbers.map({ NodeID($0) }) {
            happens("\(node) is told that \(lost) is lost", at: node) { $0.step(node, .peerLost(NodeID(lost))) }
        }
    }

    func crash(_ number: UInt32) {
        direct("\(number) crashes")
        script.crash(NodeID(number))
        events.removeAll { event in
            switch event {
            case .message(let parcel): parcel.from == NodeID(number) && parcel.outgoing.to == NodeID(number)
            case .synced(let node): node == NodeID(number)
            }
        }
    }

    func cutOff(_ number: UInt32) {
        direct("\(number) is cut off")
        script.isolate(number)
    }

    func reconnect(_ number: UInt32) {
        direct("\(number) is connected again")
        script.loses = { _ in false }
    }

    /// Delivers all messages, including those that they cause, until none is in flight or `isEnough` holds.
    func settle(until isEnough: () -> Bool = { false }) {
        while !events.isEmpty, !isEnough() { next() }
    }

    /// Lets time pass until `isEnough` holds. The amount is not recorded, because it depends on settings.
    func wait(until isEnough: () -> Bool) {
        direct("time passes")
        for _ in 0..<100 where !isEnough() {
            script.now += 20
            for node in script.nodes { observe(node) { $0.step(node, .tick) } }
            settle()
        }
        if !isEnough() { lines.append("in vain") }
    }

    /// Ends the transcript with the stored records.
    func end() {
        settle()
        lines.append("")
        noteRecords()
    }

    // MARK: - Recording

    private func direct(_ line: String) {
        if hasPlayed { lines.append("") }
        hasPlayed = false
        lines.append(line)
    }

    private func happens(_ line: String, at node: NodeID, _ body: (Script) -> Void) {
        direct(line)
        observe(node, body)
    }

    private func next() {
        hasPlayed = true
        switch events.removeFirst() {
        case .message(let parcel):
            let (from, outgoing) = (parcel.from, parcel.outgoing)
            let line =
                "\(from) → \(outgoing.to) \(TraceFormat.text(outgoing.header)) \(TraceFormat.text(outgoing.message))"
            guard !script.loses(parcel), script.machines[outgoing.to] != nil else {
                return lines.append(line + " is lost")
            }
            lines.append(line)
            observe(outgoing.to) { $0.deliver(parcel) }
        case .synced(let node):
            lines.append("\(node)'s disk is done")
            free(node)
        }
    }

    /// Records the node's actions while `body` gives it an input.
    private func observe(_ node: NodeID, _ body: (Script) -> Void) {
        let (before, responded) = (Role(of: script.machines[node]), Set(script.responses.keys))
        let appended = script.stores[node]?.appended ?? 0
        body(script)
        guard let store = script.stores[node] else { return }
        let changes = store.staged.suffix(Int(store.appended - appended))
        for (change, next) in zip(changes, changes.dropFirst().map { $0 } + [nil]) {
            // A node that adopts a membership and promises under it saves both together, so the last save shows
            // everything.
            if case .save = change, case .save? = next { continue }
            note("\(node) stages \(TraceFormat.text(change))")
        }
        let role = Role(of: script.machines[node])
        if role.ballot != before.ballot {
            note(role.ballot.map { "\(node) LEADS under \($0)" } ?? "\(node) leads no longer")
        }
        if role.isSynced, !before.isSynced { note("\(node) knows every key") }
        for (id, outcome) in script.responses.sorted(by: { $0.key < $1.key }) where !responded.contains(id) {
            note("\(node) answers #\(id): \(TraceFormat.text(outcome))")
        }
        collect()
        if store.staged.isEmpty {
            free(node)
        } else if !events.contains(where: { if case .synced(node) = $0 { true } else { false } }) {
            events.append(.synced(node))
        }
    }

    private func note(_ line: String) { lines.append("    " + line) }

    /// Releases the messages that waited for the node's disk.
    private func free(_ node: NodeID) {
        script.free(node)
        script.stuckDisks.insert(node)
        collect()
    }

    private func collect() {
        events += script.bag.map { .message($0) }
        script.bag = []
    }

    private func noteScene() {
        let membership = script.machines.values.map(\.state.membership).max { $0.epoch < $1.epoch } ?? .none
        lines.append(TraceFormat.text(membership))
        for node in script.nodes {
            if let ballot = script.machines[node]?.leadingBallot { lines.append("\(node) leads under \(ballot)") }
        }
        noteRecords()
        hasPlayed = true
    }

    /// Records the content of the disks, with one line per record.
    private func noteRecords() {
        var holders: [String: [String]] = [:]
        for node in script.nodes {
            for (key, slot) in script.stores[node]?.disk.slots ?? [:] {
                holders["\(key) = \(TraceFormat.text(slot.record))", default: []].append("\(node)")
            }
        }
        for (record, nodes) in holders.sorted(by: { $0.key < $1.key }) {
            lines.append("\(record) is on \(nodes.joined(separator: ", "))")
        }
    }
}
