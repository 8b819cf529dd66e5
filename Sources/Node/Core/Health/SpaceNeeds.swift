import KVProtocols
import KVReplication

extension Operation {
    /// The approximate space that the operation's values take in the journal. A transaction's values are also stored in
    /// its transaction record.
    var journalBytes: Int {
        switch self {
        case .put(_, let value, _, _): value.count
        case .transaction(let transaction):
            2 * max(Self.journalBytes(of: transaction.then), Self.journalBytes(of: transaction.otherwise))
        case .get, .delete, .increment, .barrier: 0
        }
    }

    private static func journalBytes(of operations: [Operation]) -> Int {
        operations.reduce(0) { $0 + $1.journalBytes }
    }

    /// Whether the operation is a transaction whose puts only rewrite records to remove data from them, so that a full
    /// disk may accept it.
    var putsOnlyRemoveData: Bool {
        if case .transaction(let transaction) = self { transaction.putsOnlyRemoveData } else { false }
    }

    /// Whether the operation is a transaction that stores nothing but `ReclaimNote`s: small records that list data to
    /// be deleted, which a full disk accepts like deletes.
    var storesOnlyReclaimNotes: Bool {
        guard case .transaction(let transaction) = self, transaction.otherwise.isEmpty else { return false }
        return transaction.then.allSatisfy { operation in
            guard case .put(let key, let value, _, _) = operation else { return operation.freesSpace }
            return ReclaimNote.matches(key, value)
        }
    }
}

extension Message {
    /// The approximate journal space for the message's values, like `Operation.journalBytes`. It is 0 for deletes and
    /// `ReclaimNote`s, and `nil` if the message has no records. An empty value counts as one byte.
    var journalBytes: Int? {
        switch self {
        case .accept(let key, let record), .copy(let key, let record): Self.journalBytes(key, record)
        case .copyAll(_, let records): Self.journalBytes(records)
        case .register(let register):
            2 * register.entries.reduce(0) { $0 + Self.journalBytes($1.writes) }
        default: nil
        }
    }

    private static func journalBytes(_ records: [KeyRecord]) -> Int {
        records.reduce(0) { $0 + journalBytes($1.key, $1.record) }
    }

    private static func journalBytes(_ key: Key, _ record: Record) -> Int {
        guard let value = record.value, !ReclaimNote.matches(key, value) else { return 0 }
        return max(value.count, 1)
    }
}
