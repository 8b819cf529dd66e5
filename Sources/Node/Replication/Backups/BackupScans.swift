import KVProtocols

/// The memory that a scan which tracks changes uses, in bytes.
package struct BackupUsage: Sendable {
    package let id: BackupID
    package let rank: BackupRank
    package let changeBytes: Int
    /// The records that the client has not acknowledged, including `unsentBytes`.
    package let queueBytes: Int
    package let unsentBytes: Int
}

/// What a node can do to a scan that tracks changes.
package enum BackupControl: Sendable {
    case keepAlive(now: UInt64)
    case limitQueue(bytes: Int)
    case dropCut, overflow, end
}

/// The backup scans of one leadership.
struct BackupScans: Sendable {
    /// The maximum number of scans. It includes finished scans, because their last request may be repeated.
    private static let maximumCount = 32
    private static let idleTimeoutMilliseconds: UInt64 = 60_000

    private var scans: [BackupScan] = []
    private var lastSerialNumber: UInt64 = 0

    var isEmpty: Bool { scans.isEmpty }
    var activeCount: Int { scans.count { $0.isActive } }

    var needsOldValues: Bool { scans.contains { $0.needsOldValues } }
    var usages: [BackupUsage] { scans.filter { $0.tracker != nil && $0.isActive }.map(\.usage) }

    /// Whether a request without a cursor repeats the one that began a scan.
    func contains(_ request: BackupRequest) -> Bool {
        index(of: request).map { scans[$0].tracker?.pass ?? 0 >= request.pass ?? 0 } ?? false
    }

    mutating func control(_ id: BackupID, _ control: BackupControl) {
        guard let index = indexOfTrackingScan(id) else { return }
        switch control {
        case .keepAlive(let now): scans[index].rank.lastUsedAt = now
        case .limitQueue(let bytes): scans[index].maximumUnsentBytes = bytes
        case .dropCut: scans[index].dropCut()
        case .overflow: scans[index].fail(.overflowed)
        case .end: scans.remove(at: index)
        }
    }

    mutating func beginPass(_ id: BackupID, cut: Version) -> Bool {
        indexOfTrackingScan(id).map { scans[$0].beginPass(cut: cut) } ?? false
    }

    /// Starts a scan. Returns `false` if `maximumCount` scans are active. `rank` is the scan's priority, which decides
    /// which scan is dropped when a node has too many.
    mutating func begin(
        _ request: BackupRequest, ballot: Ballot, cut: BackupCut, after position: Key?, rank: BackupRank,
        maximumUnsentBytes: Int
    ) -> Bool {
        if let index = index(of: request) { scans.remove(at: index) }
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

    var activeRanks: [BackupRank] { scans.filter { $0.tracker == nil && $0.isActive }.map(\.rank) }

    mutating func drop(_ rank: BackupRank) {
        if let index = scans.firstIndex(where: { $0.tracker == nil && $0.isActive && $0.rank == rank }) {
            scans.remove(at: index)
        }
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

    mutating func recordWrite(
        _ key: Key, _ record: Record, replacing storedVersion: LookupResult<Version>, store: some ReplicaStore
    ) {
        for index in scans.indices { scans[index].recordWrite(key, record, replacing: storedVersion, store: store) }
    }

    mutating func dropIdle(now: UInt64) {
        if !scans.isEmpty { scans.removeAll { now >= $0.rank.lastUsedAt + Self.idleTimeoutMilliseconds } }
    }

    private func indexOfTrackingScan(_ id: BackupID) -> Int? { scans.firstIndex { $0.tracker != nil && $0.id == id } }

    private func index(of request: BackupRequest) -> Int? {
        scans.firstIndex { scan in
            scan.id == request.backupID && (scan.tracker == nil) == (request.pass == nil)
                && scan.scanID == (request.cursor?.scan ?? scan.scanID)
        }
    }
}
