import KVProtocols
import KVReplication
import KVSimulator

extension Operation {
    /// Writes these values if each key has its expected value. `nil` stands for an absent key, and for a delete.
    static func transact(if expected: [(Key, String?)], _ writes: [(Key, String?)]) -> Operation {
        .transaction(
            Transaction(
                tests: expected.map { key, text in
                    Transaction.Test(key, text.map { .value(Array($0.utf8)) } ?? .absent)
                },
                then: writes.map { key, text in text.map { .put(key, $0) } ?? .delete(key, .none) },
                otherwise: []))
    }

    static func read(_ keys: [Key]) -> Operation {
        .transaction(Transaction(tests: [], then: keys.map { .get($0) }, otherwise: []))
    }
}

extension Outcome {
    /// Whether a transaction's comparisons held; `nil` if it did not run.
    var holds: Bool? { if case .transacted(let holds, _) = self { holds } else { nil } }
    /// The values that a transaction read, in the order of its operations.
    var texts: [String?]? { if case .transacted(_, let outcomes) = self { outcomes.map(\.text) } else { nil } }
}

extension Script.Parcel {
    /// Whether this proposes a write to another member: of one of these keys, if any are given.
    func proposes(_ keys: Key...) -> Bool {
        // An `apply` names no keys. If it is lost, the leader resends each write in an `accept`.
        if case .apply = outgoing.message { return true }
        guard case .accept(let key, _) = outgoing.message else { return false }
        return keys.isEmpty || keys.contains(key)
    }

    /// Whether this queries another member for one of these keys.
    func asks(about keys: Key...) -> Bool {
        if case .query(_, let key) = outgoing.message { keys.contains(key) } else { false }
    }

    /// The transaction record that this carries to another member.
    var register: Register? { if case .register(let register) = outgoing.message { register } else { nil } }
}

extension Script {
    /// Reads the keys atomically; `nil` if the read does not succeed.
    func read(_ keys: Key...) -> [String?]? { ask(.read(keys))?.texts }

    /// The entries of the member's transaction record.
    func listed(on node: UInt32) -> [Register.Entry]? { stores[NodeID(node)]?.register.value?.entries }

    /// Crashes one leader, and makes another node the leader.
    func replaceLeader(_ old: UInt32, by new: UInt32) {
        crash(NodeID(old))
        handOver(to: new)
        // A node that was down only learns of higher ballots on its first attempt.
        if leader != NodeID(new) { handOver(to: new) }
        precondition(leader == NodeID(new), "node \(new) was to lead, not \(String(describing: leader))")
    }
}
