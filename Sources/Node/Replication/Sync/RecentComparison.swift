import KVProtocols

/// The first step of a sync: the participating members list their recently changed keys, and the leader compares their
/// versions of those keys. The leader then subtracts the listed keys from each member's digest. Only the digest buckets
/// that still differ have to be compared key by key (walked).
struct RecentComparison: Sendable {
    /// The digest and versions that a participant has reported so far.
    struct ReportedVersions: Sendable {
        let digest: PartitionDigest
        var versions: [Key: Version?]

        init(_ found: RecentVersions) {
            digest = found.digest
            versions = [:]
            for entry in found.entries { versions.updateValue(entry.version, forKey: entry.key) }
        }

        /// The digest of all the participant's records except these keys.
        func remainder(without keys: [Key], seed: UInt64) -> PartitionDigest {
            var digest = digest
            for key in keys { digest.update(key, from: versions[key] ?? nil, to: nil, seed: seed) }
            return digest
        }
    }

    private var reports: [Int: ReportedVersions]
    /// The keys requested from each participant in this round.
    private(set) var requestedKeys: [Int: [Key]] = [:]
    /// The participants that have not responded in this round.
    private(set) var awaitedParticipants: Electorate.Set
    /// All listed keys in ascending order; `nil` before the second round. In that round, each participant is queried
    /// for the keys that only other participants listed.
    private(set) var listedKeys: [Key]?

    init(_ own: RecentVersions, by me: Int, others: Electorate.Set) {
        reports = [me: ReportedVersions(own)]
        awaitedParticipants = others
        let keys = own.entries.map(\.key)
        for index in 0..<Electorate.Set.bitWidth where others & Electorate.bit(at: index) != 0 {
            requestedKeys[index] = keys
        }
    }

    /// Records a participant's response. Returns `false` if the response lacks a requested key, or describes a
    /// different point in time than the participant's previous response.
    mutating func recordResponse(_ response: RecentVersions, by index: Int) -> Bool {
        var report = ReportedVersions(response)
        if let earlier = reports[index] {
            guard earlier.digest == report.digest else { return false }
            report.versions.merge(earlier.versions) { _, earlier in earlier }
        }
        guard requestedKeys[index]?.allSatisfy({ report.versions.keys.contains($0) }) != false else { return false }
        reports[index] = report
        awaitedParticipants &= ~Electorate.bit(at: index)
        return true
    }

    /// Prepares the second round, which queries each participant for the keys that only other participants listed.
    mutating func beginSecondRound() {
        let keys = keysForSecondRound
        listedKeys = keys
        requestedKeys = [:]
        for index in reports.keys.sorted() {
            let missing = keys.filter { reports[index]?.versions.keys.contains($0) == false }
            guard !missing.isEmpty else { continue }
            requestedKeys[index] = missing
            awaitedParticipants |= Electorate.bit(at: index)
        }
    }

    /// The keys that any participant listed, in ascending order, limited to as many as fit in one request.
    private var keysForSecondRound: [Key] {
        var keys: Set<Key> = []
        for report in reports.values { keys.formUnion(report.versions.keys) }
        var remainingBytes = RecentVersions.maximumBytes
        var kept: [Key] = []
        for key in keys.sorted() {
            remainingBytes -= RecentVersions.Entry(key: key, version: nil).wireBytes
            guard remainingBytes >= 0, kept.count < RecentVersions.maximumKeys else { break }
            kept.append(key)
        }
        return kept
    }

    /// Subtracts the listed keys from each participant's digest. Returns the participants' versions of those keys in
    /// ascending key order, and a bit mask of the buckets whose digests still differ after the subtraction.
    func subtractListedKeys(in buckets: UInt64, seed: UInt64) -> (listed: [Sync.KeyVersions], differing: UInt64) {
        let keys = listedKeys ?? []
        let members = reports.keys.sorted()
        let remainders = members.compactMap { reports[$0]?.remainder(without: keys, seed: seed) }
        let differing = remainders.dropFirst().reduce(0) { $0 | remainders[0].differing(from: $1) }
        // In a bucket whose digests are equal after the subtraction, the digests prove that the listed versions are
        // correct. In other buckets, those versions are unverified backend results, so the walk decides.
        let found = keys.filter { buckets & ~differing & PartitionDigest.bit(of: $0) != 0 }.map { key in
            Sync.KeyVersions(
                key: key,
                versions: members.compactMap { index in
                    (reports[index]?.versions[key] ?? nil).map { (index, $0) }
                })
        }
        return (found, differing)
    }
}
