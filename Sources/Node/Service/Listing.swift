package import KVNode
internal import KVOperations
package import KVProtocols

/// One page of a listing as the client receives it, collected from one or more of the node's pages.
///
/// If the query has a delimiter, keys that are equal up to the first delimiter after the prefix are returned as one
/// *group*, like a directory.
package struct Listing: Sendable {
    /// The maximum number of pages that one listing requests from the node. If groups or deleted keys use up all of
    /// those pages, the client continues at `next`.
    private static let maximumNodePages = 32
    /// The time after which a listing requests no further page, so that it responds within its client's timeout.
    private static let listingTime: Duration = .seconds(1)
    /// The same for a search, whose client shows progress and can cancel. It also limits the matching of one page.
    private static let searchTime: Duration = .milliseconds(200)

    package private(set) var entries: [ListReply.Entry] = []
    /// The length of each entry's value before truncation, in bytes.
    package private(set) var valueSizes: [Int] = []
    /// The groups, each including its delimiter.
    package private(set) var groups: [[UInt8]] = []
    /// Unavailable partitions, whose keys are missing. `KeyService` returns none unless the query accepts that.
    package private(set) var unavailablePartitions: Set<PartitionID> = []
    private(set) var valueBytes = 0
    /// The number of keys that were compared with the query's pattern; `nil` if it has none.
    package private(set) var scannedCount: Int?

    private let pattern: KeyPattern?
    private let limit: Int
    private let prefix: [UInt8]
    /// Empty if keys are not grouped.
    private let delimiter: [UInt8]
    private let previewBytes: Int?
    private var after: Key?
    private var hasMore = true
    /// Whether to request another page from the node to fill this listing. That is the case if groups, deleted keys or
    /// values that this listing truncates took up space in the node's most recent page.
    private var needsAnotherPage = false

    init(_ query: ListingQuery, from node: any NodeService) async {
        prefix = query.prefix
        delimiter = query.delimiter ?? []
        previewBytes = query.previewBytes
        pattern = query.pattern
        limit = query.limit
        scannedCount = query.pattern == nil ? nil : 0
        after = query.after
        let deadline = ContinuousClock.now + (pattern == nil ? Self.listingTime : Self.searchTime)
        for _ in 0..<Self.maximumNodePages {
            var request = ListRequest(
                prefix: prefix, after: after,
                limit: pattern == nil ? limit - count : ServiceLimits.pageSizeRange.upperBound,
                values: query.includesValues, localOnly: query.isLocal)
            // A search is from one moment only if the node's first page completes it.
            request.needsOneMoment = pattern == nil || after == query.after
            // A search needs all keys of a group, because any of them may match.
            if pattern == nil { request.trimming.delimiter = delimiter }
            // `truncate` looks at the byte after the preview.
            request.trimming.valueBytes = previewBytes.map { $0 + 1 }
            let page: ListReply = await query.range.page(for: request, from: node)
            add(page, matches: await pattern?.matches(of: page.entries, within: Self.searchTime))
            // A further page would be from a later moment.
            if page.isOneMoment, pattern == nil { return }
            // Each further page would wait for the unavailable partitions again.
            guard hasMore, count < limit, needsAnotherPage, unavailablePartitions.isEmpty, .now < deadline else {
                return
            }
        }
    }

    /// The key after which the next page starts; `nil` at the end.
    package var next: Key? { hasMore ? after : nil }
    private var count: Int { entries.count + groups.count }

    /// - Parameter matches: in a search, whether each entry matches. The listing ends before any entry beyond these.
    private mutating func add(_ page: ListReply, matches: [Bool]?) {
        unavailablePartitions.formUnion(page.incomplete)
        hasMore = page.resumeAfter != nil
        // With a preview, a page from the node fills up with complete values, but this listing keeps only their first
        // bytes and so still has space.
        needsAnotherPage = page.entries.isEmpty || previewBytes != nil || pattern != nil
        for (index, entry) in page.entries.enumerated() {
            if let matches {
                guard count < limit, index < matches.count else {
                    hasMore = true
                    return
                }
                scannedCount? += 1
                guard matches[index] else {
                    after = max(after ?? entry.key, entry.key)
                    continue
                }
            }
            guard let group = entry.key.group(delimiter: delimiter, prefixLength: prefix.count) else {
                let bytes = min(entry.record.value?.count ?? 0, previewBytes ?? .max)
                guard valueBytes + bytes <= ServiceLimits.maximumResponseValueBytes || entries.isEmpty else {
                    hasMore = true
                    needsAnotherPage = false
                    return
                }
                valueBytes += bytes
                entries.append(truncate(entry))
                after = entry.key
                continue
            }
            if groups.last != group { groups.append(group) }
            after = Key.greatest(withPrefix: group)
            needsAnotherPage = true
        }
        // The next page begins after everything that was examined, not only after the last entry.
        if let resumeAfter = page.resumeAfter { after = max(after ?? resumeAfter, resumeAfter) }
    }

    private mutating func truncate(_ entry: ListReply.Entry) -> ListReply.Entry {
        valueSizes.append(entry.valueSize ?? entry.record.value?.count ?? 0)
        guard let previewBytes, let value = entry.record.value, value.count > previewBytes else { return entry }
        // Avoids cutting inside a UTF-8 character, which has up to four bytes, so that truncated text stays valid.
        let end = (max(1, previewBytes - 3)...previewBytes).last { value[$0] & 0xC0 != 0x80 }
        var entry = entry
        entry.record.value = Array(value[..<(end ?? previewBytes)])
        return entry
    }
}
