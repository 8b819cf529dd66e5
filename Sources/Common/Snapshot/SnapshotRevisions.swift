/// Finds the last record of each key among frames in which later records replace earlier ones. It keeps only the
/// changed keys of one partition in memory.
struct SnapshotRevisions<Frame, Identity: Hashable> {
    private var partitions: [Int: (keys: [Frame], changes: [Frame])] = [:]
    /// The remaining frames of the current partition, the next one last.
    private var remaining: [(frame: Frame, hasChanges: Bool)] = []
    private var replaced: Set<Identity> = []

    mutating func add(_ frame: Frame, to partition: Int, hasChanges: Bool) {
        if hasChanges {
            partitions[partition, default: ([], [])].changes.append(frame)
        } else {
            partitions[partition, default: ([], [])].keys.append(frame)
        }
    }

    mutating func discard(_ partition: Int) { partitions[partition] = nil }

    /// Loads another frame, and returns those of its entries that nothing replaces; `nil` after the last frame.
    mutating func next<Entry>(identity: (Entry) -> Identity, load: (Frame) throws -> [Entry]) rethrows -> [Entry]? {
        if remaining.isEmpty, let first = partitions.keys.min(), let frames = partitions.removeValue(forKey: first) {
            remaining = frames.keys.reversed().map { ($0, false) } + frames.changes.map { ($0, true) }
            replaced = []
        }
        guard let (frame, hasChanges) = remaining.popLast() else { return nil }
        let entries: [Entry] = try load(frame)
        if hasChanges { return entries.reversed().filter { replaced.insert(identity($0)).inserted } }
        return replaced.isEmpty ? entries : entries.filter { !replaced.contains(identity($0)) }
    }
}
