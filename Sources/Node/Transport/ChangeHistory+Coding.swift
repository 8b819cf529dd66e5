internal import KVProtocols
internal import KVReplication

extension PeerSink {
    /// Writes the history's `floor`, its `lastVersions`, and then the key, record and transaction of each change. If
    /// `history` is `nil`, writes only the marker for a missing optional version, in place of `floor`.
    mutating func put(history: ChangeHistory?) {
        put(history?.floor)
        guard let history else { return }
        put(count: history.lastVersions.count)
        for end in history.lastVersions { put(end) }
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
        var history = ChangeHistory(floor: floor, changes: [], lastVersions: [])
        for _ in 0..<(try readCount(minimumBytesEach: 2)) { history.lastVersions.append(try version()) }
        for _ in 0..<(try readCount(minimumBytesEach: 9)) {
            history.changes.append(
                ChosenChange(key: try key(), record: try record(), transaction: try optionalVersion()))
        }
        return history.changes.allSatisfy { $0.record.isIntact(for: $0.key) } ? history : nil
    }
}
