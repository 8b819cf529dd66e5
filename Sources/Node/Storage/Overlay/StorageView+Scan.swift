import KVProtocols

extension StorageView {
    /// Returns one page of the backend's records, merged with the unflushed changes in the overlay (the write buffer).
    /// It costs about as much as a page of the backend.
    func scan(_ request: ScanRequest) throws(StorageError) -> ScanPage {
        var request = request
        while true {
            let (entries, resumeAfter) = try scanStep(request)
            if !entries.isEmpty || resumeAfter == nil { return ScanPage(entries: entries, isLast: resumeAfter == nil) }
            // Unflushed purges have removed every key of this page. Read the next page, because the caller needs an
            // entry from which to continue.
            request.after = resumeAfter
        }
    }

    /// Reads at most one page of the backend, and merges it with the overlay. The result's `resumeAfter` is the key up
    /// to which it is complete, or `nil` at the end of the partition; see `NodeStorage.scanStep`.
    func scanStep(_ request: ScanRequest) throws(StorageError) -> ScanStep {
        var request = request
        request.limit = max(request.limit, 1)
        return mergeWithOverlay(isWiped(request.partition) ? ([], nil) : try prefetcher.scan(request), request)
    }

    /// Like `scanStep`, but returns `nil` instead of waiting for a slow backend; see `NodeStorage.scanStepIfReady`.
    func scanStepIfReady(_ request: ScanRequest, readAhead: Int) throws(StorageError) -> ScanStep? {
        guard !isWiped(request.partition), request.limit > 0 else { return try scanStep(request) }
        return try prefetcher.scanIfReady(request, readAhead: readAhead).map { mergeWithOverlay($0, request) }
    }

    /// See `NodeStorage.listingStep`.
    func listingStep(_ request: ScanRequest, readAhead: Int?) throws(StorageError) -> ListingStep? {
        var request: ScanRequest = request
        if let after = request.after {
            request.after = tombstoneRuns.skip(in: Int(request.partition.rawValue), after: after)
        }
        let step: ScanStep? =
            if let readAhead { try scanStepIfReady(request, readAhead: readAhead) } else { try scanStep(request) }
        return step.map { ListingStep(request: request, entries: $0.entries, resumeAfter: $0.resumeAfter) }
    }

    private func isWiped(_ partition: PartitionID) -> Bool {
        active.partitions[Int(partition.rawValue)].isWiped || flushing.partitions[Int(partition.rawValue)].isWiped
    }

    private func mergeWithOverlay(_ stored: ScanStep, _ request: ScanRequest) -> ScanStep {
        let unflushed = unflushedEntries(request)
        if unflushed.isEmpty { return stored }
        // The backend's page and the overlay's entries may each stop before the end of the range. The result is
        // complete only up to the lowest key at which one of them stops early.
        let resumeAfter = [stored.resumeAfter, unflushed.count < request.limit ? nil : unflushed.last?.key].compactMap {
            $0
        }.min()
        let entries = Self.merge(unflushed, over: stored.entries, values: request.values)
            .prefix { entry in resumeAfter.map { entry.key <= $0 } ?? true }
        let page = Array(entries.prefix(request.limit))
        return (page, entries.count > page.count ? page.last?.key : resumeAfter)
    }

    static func merge(
        _ unflushed: [(key: Key, entry: OverlayEntry)], over stored: [ScanPage.Entry], values: Bool
    ) -> [ScanPage.Entry] {
        var result: [ScanPage.Entry] = []
        result.reserveCapacity(unflushed.count + stored.count)
        var next = 0
        for (key, entry) in unflushed {
            while next < stored.count, case let order = OverlayKey.compare(stored[next].key, key), order <= 0 {
                if order < 0 { result.append(stored[next]) }
                next += 1
            }
            guard case .record(var record) = entry else { continue }
            if !values, record.value != nil { record.value = [] }
            result.append(ScanPage.Entry(key: key, record: record))
        }
        return result + stored[next...]
    }
}
