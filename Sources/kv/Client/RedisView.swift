#if Redis
import KVProtocols
import KVRedisCommands
#endif

/// Formats the records of Redis databases for display. `line` and `rows` return `nil` for a value that is not such a
/// record.
enum RedisView {
    #if Redis
    private static let maximumElementsInLine = 3
    private static let maximumAttempts = 3
    /// The number of bytes after which no more pages (the records that hold a collection's elements) are read. The
    /// limit is needed because even a few elements can be large: long elements have their own records, which are read
    /// like pages.
    private static let maximumTotalPageBytes = 8 << 20

    /// Returns a one-line description: the type, the element count, and the first elements that are stored in the
    /// record itself.
    static func line(key: String, value: [UInt8]) -> String? {
        guard let description = RecordDescription(key: Array(key.utf8), value: value) else { return nil }
        let first = description.elements.prefix(maximumElementsInLine).map { $0.joined(separator: " ") }
        guard !first.isEmpty else { return description.summary }
        let more = first.count < description.count ?? 0 ? ["…"] : []
        return "\(description.summary): \((first + more).joined(separator: ", "))"
    }

    /// Returns one row with a summary of the record, followed by a row with the fields of each of its first elements.
    /// - Parameter read: returns the value of a key, or `nil` if it does not exist.
    static func rows(key: String, value: [UInt8], read: (String) async throws -> [UInt8]?) async throws -> [[String]]? {
        guard var description = try await describe(key, value, read) else { return nil }
        for _ in 1..<maximumAttempts where description.isInconsistent {
            guard let newer = try await read(key), let next = try await describe(key, newer, read) else { break }
            description = next
        }
        var rows = [[description.summary]] + description.elements
        if description.isInconsistent {
            rows.append(["(cannot read more: the collection keeps changing, or is corrupt)"])
        } else if let count = description.count, count > description.elements.count {
            rows.append(["… \(count - description.elements.count) more"])
        }
        return rows
    }

    private static func describe(
        _ key: String, _ value: [UInt8], _ read: (String) async throws -> [UInt8]?
    ) async throws -> RecordDescription? {
        var (pages, bytes): ([Key: [UInt8]?], Int) = ([:], 0)
        while true {
            let description = RecordDescription(key: Array(key.utf8), value: value, pages: pages)
            guard let page = description?.nextPageKey, bytes < maximumTotalPageBytes else { return description }
            let found = try await read(page.description)
            pages.updateValue(found, forKey: page)
            bytes += found?.count ?? 0
        }
    }
    #else
    static func line(key: String, value: [UInt8]) -> String? { nil }
    static func rows(key: String, value: [UInt8], read: (String) async throws -> [UInt8]?) async throws -> [[String]]? {
        nil
    }
    #endif
}
