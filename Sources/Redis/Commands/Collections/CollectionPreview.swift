import KVProtocols

/// The first elements of a collection, for tools that read its records one at a time over HTTP.
///
///     var preview = CollectionPreview(key: key, head: entry, layout: layout, limit: 10)
///     while case .needs(let page) = try preview.next() { preview.supply(fetch(page), for: page) }
package struct CollectionPreview {
    package enum Step: Hashable, Sendable {
        /// Fetch this record, pass it to `supply`, and call `next` again.
        case needs(Key)
        /// One row for each element. A list or set has `[element]`, a hash `[field, value]`, a sorted set
        /// `[member, score]`, and a stream `[ID, field, value, ...]`. Scores and IDs are text.
        case elements([[Bytes]])
    }

    private final class FetchedRecords: RecordSource {
        struct MissingRecordError: Error {
            let key: Key
        }

        let records: [Key: Record]

        init(_ records: [Key: Record]) { self.records = records }

        func read(_ keys: [Key]) throws -> [Record?] {
            try keys.map { key in
                guard let record = records[key] else { throw MissingRecordError(key: key) }
                return record
            }
        }

        /// Returns no keys, because trees use only point reads.
        func scan(prefix: Bytes, after: Key?, limit: Int) -> (keys: [Key], resumeAfter: Key?) { ([], nil) }
    }

    private let key: Bytes
    private let head: Entry
    private let layout: KeyLayout
    private let limit: Int
    private var records: [Key: Record] = [:]

    /// Creates a preview of a collection.
    /// - Parameters:
    ///   - key: the Redis key, for error messages.
    ///   - head: the collection's main record, which links to the records that store its pages.
    ///   - limit: the maximum number of elements to return. Each step starts from the head, so keep the limit small.
    package init(key: Bytes, head: Entry, layout: KeyLayout, limit: Int) {
        self.key = key
        self.head = head
        self.layout = layout
        self.limit = max(limit, 0)
    }

    /// Provides a record that `next` requested.
    /// - Parameter value: `nil` if the record does not exist.
    package mutating func supply(_ value: Bytes?, for page: Key) {
        records[page] = Record(key: page, version: Version(ballot: .zero, sequence: 0), value: value)
    }

    /// Returns the elements, or the key of the next record to fetch.
    /// - Throws: `CommandError` if the head is a string or a record is invalid. A collection that changed after its
    ///   head was read looks corrupt too, so read the head again before reporting corruption. `CommandAbort` if the
    ///   elements exceed `CommandLimits.maximumReadBytes`.
    package func next() throws -> Step {
        guard head.type != .string else { throw CommandError.wrongType }
        let recordSet = RecordSet(source: FetchedRecords(records), now: 0, limits: CommandLimits())
        let keyspace = Keyspace(records: recordSet, layout: layout, seed: 0)
        let tree = try TreeCollection(key, entry: head, in: 0, of: keyspace).tree(head.type == .zset ? 1 : 0)
        do {
            return .elements(try tree.items(in: 0..<limit).map(row))
        } catch let missing as FetchedRecords.MissingRecordError {
            return .needs(missing.key)
        } catch is MalformedBytes {
            throw CommandError.corrupt(key)
        }
    }

    private func row(_ item: TreeItem) throws -> [Bytes] {
        switch head.type {
        case .string, .list: return [item.value]
        case .set: return [item.key]
        case .hash: return [item.key, item.value]
        case .zset:
            guard let score = ScoreCoding.score(in: item.key) else { throw MalformedBytes() }
            return [Array(item.key.dropFirst(ScoreCoding.length)), Bytes(double: score)]
        case .stream:
            var fields = ByteReader(item.value)
            return try [StreamID(stored: item.key).text] + fields.list { try $0.lengthPrefixed() }
        }
    }
}
