/// Derives a consumer group's `entries-read` count from the stream's counters. As in Redis, the count is unknown
/// (`nil`) while deleted entries make the counters ambiguous.
struct StreamProgress {
    /// The ID of the first entry; 0-0 for an empty stream.
    let firstID: StreamID
    private let metadata: StreamMetadata
    private let length: Int64

    init(_ stream: EntryStream) throws {
        metadata = stream.metadata
        length = Int64(stream.count)
        firstID = stream.count == 0 ? .min : try stream.id(at: 0)
    }

    /// Returns the `entries-read` of a group that has just read the entry `id`.
    /// - Parameter previous: the group's `entries-read` before it read that entry; `nil` if unknown.
    func entriesRead(after id: StreamID, previous: Int64?) -> Int64? {
        if let previous, !hasGaps(from: id) { return previous &+ 1 }
        return metadata.entriesAdded == 0 ? previous : entriesAdded(through: id)
    }

    /// Whether XDEL has removed an entry whose ID is at least `id` and comes after the stream's first entry.
    private func hasGaps(from id: StreamID) -> Bool {
        length > 0 && metadata.maxDeletedID != .min && metadata.maxDeletedID >= max(firstID, id)
    }

    /// The number of entries added up to and including `id`. It is known only at the two ends of the stream.
    private func entriesAdded(through id: StreamID) -> Int64? {
        guard id <= metadata.lastID else { return nil }
        if length == 0 || id == metadata.lastID { return metadata.entriesAdded }
        guard id <= firstID, !hasGaps(from: .min) else { return nil }
        return metadata.entriesAdded &- length &+ (id == firstID ? 1 : 0)
    }
}
