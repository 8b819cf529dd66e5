import KVProtocols

/// The point-in-time scans of one leadership.
struct BackupScans: Sendable {
    /// The maximum number of scans. It includes finished scans, because their last request may be repeated.
    private static let maximumCount = 32
    private static let idleTimeoutMilliseconds: UInt64 = 60_000

    private var scans: [BackupScan] = []
    private var lastSerialNumber: UInt64 = 0

    var isEmpty: Bool { scans.isEmpty }
    var activeCount: Int { scans.count { $0.isActive } }

    func contains(_ request: BackupRequest) -> Bool { index(of: request) != nil }

    /// Starts a scan. Returns `false` if `maximumCount` scans are active. `rank` is the scan's priority, which decides
    /// which scan is dropped when a node has too many.
    mutating func begin(
        _ request: BackupRequest, ballot: Ballot, cut: BackupCut, after position: Key?, rank: BackupRank,
        maximumUnsentBytes: Int
    ) -> Bool {
        if scans.count >= Self.maximumCount {
            guard let finished = lowestRankedFinishedIndex else { return false }
            scans.remove(at: finished)
        }
        lastSerialNumber += 1
        scans.append(
            BackupScan(
                request, scanID: Version(ballot: ballot, sequence: lastSerialNumber), cut: cut, after: position,
                rank: rank,
                maximumUnsentBytes: maximumUnsentBytes))
        return true
    }

    var activeRanks: [BackupRank] { scans.filter(\.isActive).map(\.rank) }

    mutating func drop(_ rank: BackupRank) {
        if let index = scans.firstIndex(where: { $0.isActive && $0.rank == rank }) { scans.remove(at: index) }
    }

    private var lowestRankedFinishedIndex: Int? {
        scans.indices.filter { !scans[$0].isActive }.min { scans[$0].rank < scans[$1].rank }
    }

    mutating func step(
        _ request: BackupRequest, keysToScan: Int, oldestUncommitted: Version?, now: UInt64, integrity: inout Integrity,
        store: some ReplicaStore
    ) -> (reply: BackupReply, corrupt: Key?) {
        guard let index = index(of: request) else { return (BackupReply(.lost), nil) }
        scans[index].rank.lastUsedAt = now
        let reply = scans[index].step(
            request, keysToScan: keysToScan, oldestUncommitted: oldestUncommitted, integrity: &integrity, store: store)
        return (reply, scans[index].corruptKey.take())
    }

    mutating func preserveOldRecord(
        _ key: Key, _ storedVersion: LookupResult<Version>, before version: Version, store: some ReplicaStore
    ) {
        for index in scans.indices { scans[index].preserveOldRecord(key, storedVersion, before: version, store: store) }
    }

    mutating func dropIdle(now: UInt64) {
        if !scans.isEmpty { scans.removeAll { now >= $0.rank.lastUsedAt + Self.idleTimeoutMilliseconds } }
    }

    /// Finds the request's scan. The prefix must match too, because the client's permissions were checked against the
    /// request's prefix.
    private func index(of request: BackupRequest) -> Int? {
        scans.firstIndex { scan in
            scan.requestID == request.id && scan.prefix == request.prefix
                && scan.scanID == (request.cursor?.scan ?? scan.scanID)
        }
    }
}
