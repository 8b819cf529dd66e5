internal import FoundationEssentials
package import KVProtocols

/// The response to `GET /backup`: the backup features that the cluster offers to this client.
package struct BackupSupport: Codable, Sendable {
    /// The number of partitions.
    package let partitions: Int
    /// Whether the cluster level allows point-in-time scans and version floors (lower bounds for new versions).
    package let isAvailable: Bool
    /// Whether the client's token permits setting a version floor, which requires write permission for all keys.
    package let mayRaiseVersions: Bool
    /// The cluster level.
    package let level: Int
    /// The fingerprints of the revoked tokens that the node knows. Present if the cluster uses tokens and the client
    /// may read all keys.
    package let revoked: [String]?

    package init(partitions: Int, isAvailable: Bool, mayRaiseVersions: Bool, level: Int, revoked: [String]? = nil) {
        self.revoked = revoked
        self.partitions = partitions
        self.level = level
        self.isAvailable = isAvailable
        self.mayRaiseVersions = mayRaiseVersions
    }

    private enum CodingKeys: String, CodingKey {
        case partitions, level, revoked
        case isAvailable = "available"
        case mayRaiseVersions = "may_raise_versions"
    }
}

/// The response to `GET /backup/scans`.
package struct BackupStatus: Codable, Sendable {
    /// The partitions whose nodes are short of memory for this backup, the one that uses most first.
    package let urgent: [Int]

    package init(urgent: [Int]) { self.urgent = urgent }
}

/// The response to `POST /backup/cut`.
package struct BackupCutDocument: Codable, Sendable {
    /// The cut of each partition that can have keys with the prefix, in order; `nil` if no cut succeeded.
    package let cuts: [String]?
    /// The partitions that prevented the cut.
    package let unavailable: [Int]

    package init(cuts: [String]?, unavailable: [Int]) {
        self.cuts = cuts
        self.unavailable = unavailable
    }
}

/// The response to `GET /backup/page`: a line of JSON, followed by records in the encoding of snapshot files. The
/// records keep the checksums with which they were stored.
package struct BackupPage: Sendable {
    package enum State: String, Codable, Sendable {
        /// Whether further pages follow (`more`), or this is the partition's last page (`complete`).
        case more, complete
        /// The scan no longer exists (`lost`), or keys were overwritten faster than the client fetched the values that
        /// they had at the scan's point in time (`overflowed`). The client must discard the partition's pages and
        /// restart its scan.
        case lost, overflowed
    }

    package struct Header: Codable, Sendable {
        package let state: State
        package let cursor: String?
        /// The ballot counter (first component) of the versions that the partition currently assigns.
        package let counter: UInt64?
        /// The number of records that follow the header.
        package let records: Int
        /// The cut to which a `complete` pass belongs, if any.
        package let cut: String?
    }

    private static let maximumHeaderBytes = 4_096

    package let header: Header
    private let payload: ArraySlice<UInt8>

    package static func encode(
        _ state: State, cursor: String?, counter: UInt64?, cut: Version? = nil, records: [KeyRecord]
    ) throws
        -> [UInt8]
    {
        let header = Header(
            state: state, cursor: cursor, counter: counter, records: records.count, cut: cut?.description)
        var bytes = Array(try JSONEncoder().encode(header)) + [UInt8(ascii: "\n")]
        for entry in records { SnapshotFormat.append(entry.key, entry.record, to: &bytes) }
        return bytes
    }

    /// Parses only the header.
    package init(_ bytes: [UInt8]) throws(SnapshotError) {
        let invalid = SnapshotError(.foreign, "the response is not a backup page; check the URL and any proxies")
        guard let end = bytes.prefix(Self.maximumHeaderBytes).firstIndex(of: UInt8(ascii: "\n")) else { throw invalid }
        do { header = try JSONDecoder().decode(Header.self, from: Data(bytes[..<end])) } catch { throw invalid }
        guard header.records >= 0, header.state != .more || header.cursor != nil else { throw invalid }
        payload = bytes[(end + 1)...]
    }

    /// Parses and verifies the records.
    package func records() throws -> [SnapshotRecord] {
        let records = try SnapshotReader.decodeRecords(payload)
        guard records.count == header.records else { throw SnapshotError(.truncated, "a backup page is truncated") }
        return records
    }
}
