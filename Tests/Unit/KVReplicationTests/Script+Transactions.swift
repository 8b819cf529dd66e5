import KVProtocols
import KVReplication
import KVSimulator

extension Operation {
    /// Writes these values if each key has the value that is expected of it. `nil` stands for none, and for a delete.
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
    /// Whether the tests of a transaction held; `nil` when it did not take place.
    var holds: Bool? { if case .transacted(let holds, _) = self { holds } else { nil } }
    /// What a transaction read, in the order of its operations.
    var texts: [String?]? { if case .transacted(_, let outcomes) = self { outcomes.map(\.text) } else { nil } }
}

extension Script.Parcel {
    /// A write that is proposed to another member: of one of these keys, if any are named.
    func proposes(_ keys: Key...) -> Bool {
        guard case .accept(let key, _) = outgoing.message else { return false }
        return keys.isEmpty || keys.contains(key)
    }

    /// Another member is asked what it holds of one of these keys.
    func asks(about keys: Key...) -> Bool {
        if case .query(_, let key) = outgoing.message { keys.contains(key) } else { false }
    }

    /// The register on its way to another member.
    var register: Register? { if case .register(let register) = outgoing.message { register } else { nil } }
}

extension Script {
    /// What the keys hold at one moment; `nil` when nobody can tell.
    func read(_ keys: Key...) -> [String?]? { ask(.read(keys))?.texts }

    /// What the member's register lists.
    func listed(on node: UInt32) -> [Register.Entry]? { stores[NodeID(node)]?.register.value?.entries }

    /// Ends the lead of one node, and begins that of another one.
    func replaceLeader(_ old: UInt32, by new: UInt32) {
        crash(NodeID(old))
        handOver(to: new)
        // A node that was away only hears of higher ballots at first.
        if leader != NodeID(new) { handOver(to: new) }
        precondition(leader == NodeID(new), "node \(new) was to lead, not \(String(describing: leader))")
    }
}
