import KVProtocols

/// Collects the results of a `RawStore` scan into one `ScanPage`, and checks that the store follows its contract.
struct PageBuilder {
    /// A page ends after this many bytes of values, so that no call takes long.
    private static let maximumPageBytes = 16 << 20

    private(set) var page = ScanPage(entries: [], isLast: true)
    /// A description of the store's contract violation, if there was one.
    private(set) var violation: String?

    private let request: ScanRequest
    private let maximumRecordLength: Int
    private var valueBytes = 0
    private var lastKey: Key?

    /// - Parameter maximumRecordLength: the length of the longest possible record, with its header.
    init(_ request: ScanRequest, maximumRecordLength: Int) {
        self.request = request
        self.maximumRecordLength = maximumRecordLength
        lastKey = request.after
        page.entries.reserveCapacity(min(max(request.limit, 1), 1024))
    }

    /// Adds an entry of the scan to the page, unless the page is full or the entry violates the contract.
    /// - Returns: whether the scan should continue.
    mutating func visit(_ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) -> Bool {
        guard violation == nil else { return false }
        guard page.isLast else { return stopForViolation("a scan continued after the callback stopped it") }
        guard 1...Key.maximumLength ~= key.count else {
            return stopForViolation("a scan returned a key of an impossible length")
        }
        let key = Key(unchecked: Array(key))
        guard key.hasPrefix(request.prefix) else {
            return stopForViolation("a scan returned a key without the requested prefix")
        }
        if let lastKey, key <= lastKey {
            return stopForViolation("a scan returned keys that are not in ascending order")
        }
        guard page.entries.count < max(request.limit, 1), valueBytes < Self.maximumPageBytes else {
            page.isLast = false
            return false
        }
        let record =
            request.values
            ? StoredEncoding.decodeRecord(value, of: key, maximumRecordLength: maximumRecordLength)
            : StoredEncoding.decodeHeader(value, maximumRecordLength: maximumRecordLength)?.record(value: [])
        valueBytes += record?.value?.count ?? 0
        lastKey = key
        page.entries.append(ScanPage.Entry(key: key, record: record))
        return true
    }

    private mutating func stopForViolation(_ description: String) -> Bool {
        violation = description
        return false
    }
}
