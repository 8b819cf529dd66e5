internal import KVProtocols
internal import KVReplication

extension PeerSink {
    /// Writes the history's `floor`, its `ends`, and then the key, record and transaction of each change. A `nil`
    /// history is written as an absent `floor`.
    mutating func put(history: ChangeHistory?) {
        put(history?.floor)
        guard let history else { return }
        put(count: history.ends.count)
        for end in history.ends { put(end) }
        put(count: history.changes.count)
        for change in history.changes {
            put(change.key)
            put(change.record)
            put(change.transaction)
        }
    }
}

extension PeerReader {
    /// Reads a change history. Returns `nil` if the sender had none, or if a record is corrupt.
    mutating func history() throws(PeerCodecError) -> ChangeHistory? {
        guard let floor = try optionalVersion() else { return nil }
        var history = ChangeHistory(floor: floor, changes: [], ends: [])
        for _ in 0..<(try readCount(minimumBytesEach: 2)) { history.ends.append(try version()) }
        for _ in 0..<(try readCount(minimumBytesEach: 9)) {
            history.changes.append(
                ChosenChange(key: try key(), record: try record(), transaction: try optionalVersion()))
        }
        return history.changes.allSatisfy { $0.record.isIntact(for: $0.key) } ? history : nil
    }
}
