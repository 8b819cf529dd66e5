import KVProtocols
import KVReplication

/// The checks that run when a member sends a message.
extension World {
    /// Checks a member's claims about itself, which must survive its process: they have to be on its disk when they are
    /// sent. Otherwise an error would show only if the member crashed a moment later and a leader had relied on it.
    func checkSaid(_ outgoing: Outgoing, by node: SimulatedNode) {
        switch outgoing.message {
        case .promised, .confirmed:
            if node.turn.store.disk.state.promised < outgoing.header.ballot {
                violation(
                    .durability, "\(node.id) says that it obeys \(outgoing.header.ballot), which is not on its disk")
            }
        case .queryResult(_, let key, let record?): checkHeld(key, record.version, by: node)
        case .copied(let key, let version): checkHeld(key, version, by: node)
        case .copyAll(let round, let records): copiedTogether[outgoing.header.ballot, default: [:]][round] = records
        case .register(let register):
            listedWrites.merge(register.entries.flatMap(\.writes).map { ($0.record.version, $0.key) }) { $1 }
        case .applied(let sequences):
            for version in sequences.map({ Version(ballot: outgoing.header.ballot, sequence: $0) }) {
                if let key = listedWrites[version] { checkHeld(key, version, by: node) }
            }
        case .copiedAll(let round):
            for entry in copiedTogether[outgoing.header.ballot]?[round] ?? [] {
                checkHeld(entry.key, entry.record.version, by: node)
            }
        default: break
        }
    }

    private func checkHeld(_ key: Key, _ version: Version, by node: SimulatedNode) {
        // A record that has since been purged or wiped is no longer on any disk, and need not be. One that has since
        // been corrupted was on the disk.
        guard let held = node.turn.store.visible.slots[key]?.record.version, held >= version else { return }
        if !node.turn.store.reached(key, version) {
            violation(.durability, "\(node.id) says that it holds \(key) @\(version), which is not on its disk")
        }
    }
}
