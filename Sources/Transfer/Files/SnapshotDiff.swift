import KVClient
package import KVProtocols
package import KVSnapshot

/// Compares a snapshot with a cluster or with a second snapshot, in key order.
package struct SnapshotDiff {
    package struct Difference {
        package enum Change: String { case added, deleted, expired, changed, ttl }

        package let change: Change
        package let key: Key
        /// `nil` for an absent key. The values are meaningful only if the comparison keeps them.
        package let before: Record?
        package let after: Record?
    }

    /// The prefix of the compared keys. A snapshot has no information about keys outside the prefix it was saved with.
    package let prefix: [UInt8]
    package private(set) var unchangedCount = 0

    private let before: SnapshotListing
    private let after: SnapshotListing
    /// The time of the second state, in milliseconds since 1970. It tells an expired key from a deleted one.
    private let afterTime: UInt64
    private let isCluster: Bool

    package var isFirstEmpty: Bool { before.isEmpty }
    package var isEmpty: Bool { before.isEmpty && after.isEmpty }

    package init(
        _ first: inout SnapshotReader, _ second: inout SnapshotReader, prefix requested: String?, keepsValues: Bool
    ) throws {
        let firstPrefix: [UInt8] = try Self.prefix(of: first.head, requested)
        let secondPrefix: [UInt8] = try Self.prefix(of: second.head, requested)
        guard firstPrefix.starts(with: secondPrefix) || secondPrefix.starts(with: firstPrefix) else {
            throw TransferError(
                .error,
                "the snapshots were saved with the prefixes \(ImportReport.quoted(firstPrefix)) and "
                    + "\(ImportReport.quoted(secondPrefix)), so they have no key in common")
        }
        prefix = firstPrefix.count > secondPrefix.count ? firstPrefix : secondPrefix
        before = try SnapshotListing(&first, prefix: prefix, values: keepsValues ? .whole : .hashed)
        after = try SnapshotListing(&second, prefix: prefix, values: keepsValues ? .whole : .hashed)
        (afterTime, isCluster) = (second.head.createdAt, false)
    }

    package init(
        _ snapshot: inout SnapshotReader, _ context: TransferContext, prefix requested: String?, keepsValues: Bool
    ) async throws {
        let prefix: [UInt8] = try Self.prefix(of: snapshot.head, requested)
        // Send one request without retries first, so that a wrong address fails immediately.
        _ = try await context.request(.get, "/whoami")
        var download = try await ClusterDownload(
            context, prefix: prefix.isEmpty ? nil : String(decoding: prefix, as: UTF8.self),
            temporaryDirectory: ProcessEnvironment.temporaryDirectory, stage: .comparing)
        let before = try SnapshotListing(&snapshot, prefix: prefix, values: keepsValues ? .whole : .hashed)
        let after = SnapshotListing(keepsValues ? .whole : .hashed)
        try await context.readClusterTime()
        do { try await download.run(to: after) } catch let failure as TransferError {
            throw TransferError(
                failure.code, "cannot read the cluster to compare it with the snapshot: \(failure.message)")
        }
        (self.prefix, self.before, self.after, afterTime) = (prefix, before, after, context.now)
        isCluster = true
    }

    /// Visits the differences. Call it only once.
    package mutating func forEach(report: (TransferEvent) -> Void, _ visit: (Difference) throws -> Void) throws {
        defer { report(.progressEnded) }
        var count: UInt64 = 0
        var (nextBefore, nextAfter): (SnapshotRecord?, SnapshotRecord?) = (try before.next(), try after.next())
        while let key = [nextBefore?.key, nextAfter?.key].compactMap(\.self).min() {
            count += 1
            if count.isMultiple(of: 1_000) { report(.progress(.comparing, done: count, total: nil)) }
            let old: Record? = nextBefore?.key == key ? try exchange(&nextBefore, with: before.next())?.record : nil
            let new: Record? = nextAfter?.key == key ? try exchange(&nextAfter, with: after.next())?.record : nil
            // A restore leaves these records alone, because they are not the user's data.
            if let name = RedisRecordName(key.bytes), name.section == .deduplication, name.isUnmistakablyInternal {
                continue
            }
            if let difference = difference(of: key, old, new) {
                try visit(difference)
            } else if old != nil {
                unchangedCount += 1
            }
        }
    }

    private func hasExpired(_ record: Record) -> Bool { record.expiresAt != 0 && record.expiresAt <= afterTime }

    private func difference(of key: Key, _ old: Record?, _ new: Record?) -> Difference? {
        // A cluster can return an expired key that it has not deleted yet.
        let new: Record? = new.flatMap { isCluster && hasExpired($0) ? nil : $0 }
        let change: Difference.Change? =
            switch (old, new) {
            case (nil, nil): nil
            case (nil, _): .added
            case (let old?, nil): hasExpired(old) ? .expired : .deleted
            case (let old?, let new?): old.value != new.value ? .changed : old.expiresAt != new.expiresAt ? .ttl : nil
            }
        return change.map { Difference(change: $0, key: key, before: old, after: new) }
    }

    private static func prefix(of head: SnapshotHead, _ requested: String?) throws(TransferError) -> [UInt8] {
        guard head.undo == nil else {
            throw TransferError(.error, "this is an undo file; compare it with `kv undo --dry-run FILE`")
        }
        return try head.effectivePrefix(requested)
    }
}
