public import KVProtocols

/// One read of a listing: all records that the store returned for `request`, up to `resumeAfter`.
public struct ListingStep: Sendable {
    /// The request as it was run. It starts after any known run of tombstones.
    public let request: ScanRequest
    public let entries: [ScanPage.Entry]
    /// The key up to which `entries` is complete; `nil` if no keys follow.
    public let resumeAfter: Key?

    /// Whether the step found nothing but tombstones, and more keys follow.
    package var isRunOfTombstones: Bool {
        resumeAfter != nil && entries.allSatisfy { $0.record?.isTombstone == true && $0.isIntactTombstone }
    }
}

extension ScanPage.Entry {
    /// Whether the header's checksum is that of a tombstone, whatever its flag says.
    package var isIntactTombstone: Bool {
        record.map {
            $0.checksum == Record.checksum(key: key, version: $0.version, value: nil, expiresAt: $0.expiresAt)
        }
            ?? false
    }
}
