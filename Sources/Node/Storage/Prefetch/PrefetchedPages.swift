import KVProtocols

/// The prefetched scan pages of one partition, without values.
///
/// A page shows the backend at some moment after the page was requested. Unflushed writes are merged over it, as for
/// any backend page, and writes that have been flushed since the request are patched in. Discarding pages at each flush
/// would be simpler, but in a busy partition, a scan that takes longer than the flush interval would then never finish.
struct PrefetchedPages {
    typealias Changes = [(key: Key, entry: OverlayEntry)]

    enum Lookup {
        case missing
        case ready(ScanStep)
        /// The read is in progress, has failed, or was evicted.
        case unavailable(Fetch)
    }

    private struct Page {
        let after: Key?
        let prefix: [UInt8]
        let fetch: Fetch
        /// The changes of each flush since the request that have not been patched into the response yet, oldest first.
        var unpatchedFlushes: [Changes] = []
    }

    /// The maximum number of earlier pages that `findPage` examines. An earlier page starts before the requested key,
    /// but may still cover the request.
    private static let maxEarlierPages = 8

    /// The pages, in ascending order of `after`.
    private var pages: [Page] = []

    var isEmpty: Bool { pages.isEmpty }

    mutating func add(_ fetch: Fetch, for request: ScanRequest) {
        pages.insert(Page(after: request.after, prefix: request.prefix, fetch: fetch), at: count(upTo: request.after))
    }

    mutating func remove(_ fetch: Fetch, for request: ScanRequest) {
        let index = pages[..<count(upTo: request.after)].lastIndex { $0.fetch === fetch }
        if let index { pages.remove(at: index) }
    }

    /// Records flushed changes, to be patched into each page.
    /// - Parameter changes: in key order.
    mutating func recordFlush(_ changes: Changes) {
        for index in pages.indices { pages[index].unpatchedFlushes.append(changes) }
    }

    mutating func findPage(for request: ScanRequest) -> Lookup {
        var earlierPageCount = 0
        for index in (0..<count(upTo: request.after)).reversed() {
            let isExact = pages[index].after == request.after
            if !isExact { earlierPageCount += 1 }
            guard earlierPageCount <= Self.maxEarlierPages else { break }
            guard pages[index].prefix == request.prefix else { continue }
            guard case .page(let stored)? = pages[index].fetch.response else {
                if isExact { return .unavailable(pages[index].fetch) }
                continue
            }
            if let after = request.after, let resumeAfter = stored.resumeAfter, resumeAfter <= after { continue }
            let entries = applyFlushes(stored, at: index)
            // A page that starts exactly where the request does is not trimmed. A corrupt backend may have returned
            // keys from before that start, and verification must see them.
            let remaining = entries.dropFirst(isExact ? 0 : entries.count(upTo: request.after, by: { $0.key }))
            let page = Array(remaining.prefix(request.limit))
            return .ready((page, remaining.count > page.count ? page.last?.key : stored.resumeAfter))
        }
        return .missing
    }

    private mutating func applyFlushes(_ stored: ScanStep, at index: Int) -> [ScanPage.Entry] {
        let page = pages[index]
        var entries = stored.entries
        for changes in page.unpatchedFlushes {
            let end =
                stored.resumeAfter == nil ? changes.count : changes.count(upTo: stored.resumeAfter, by: { $0.key })
            let inRange = changes[..<end].dropFirst(changes.count(upTo: page.after, by: { $0.key }))
            let matching = inRange.filter { $0.key.bytes.starts(with: page.prefix) }
            if !matching.isEmpty { entries = StorageView.merge(Array(matching), over: entries, values: false) }
        }
        pages[index].unpatchedFlushes = []
        page.fetch.response = .page((entries, stored.resumeAfter))
        return entries
    }

    /// The number of pages whose `after` is at most `key`.
    private func count(upTo key: Key?) -> Int { pages.count(upTo: key, by: \.after) }
}

extension Array {
    /// The number of elements whose key is at most `bound`, in an array sorted by key. `nil` precedes all keys.
    fileprivate func count(upTo bound: Key?, by key: (Element) -> Key?) -> Int {
        var (low, high) = (0, count)
        while low < high {
            let middle = (low + high) / 2
            let isWithin = key(self[middle]).map { key in bound.map { key <= $0 } ?? false } ?? true
            if isWithin { low = middle + 1 } else { high = middle }
        }
        return low
    }
}
