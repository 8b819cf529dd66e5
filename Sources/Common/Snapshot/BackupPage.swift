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

    package init(partitions: Int, isAvailable: Bool, mayRaiseVersions: Bool, level: Int) {
        self.partitions = partitions
        self.level = level
        self.isAvailable = isAvailable
        self.mayRaiseVersions = mayRaiseVersions
    }

    private enum CodingKeys: String, CodingKey {
        case partitions, level
        case isAvailable = "available"
        case mayRaiseVersions = "may_raise_versions"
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
    }

    private static let maximumHeaderBytes = 4_096

    package let header: Header
    private let payload: ArraySlice<UInt8>

    package static func encode(_ state: State, cursor: String?, counter: UInt64?, records: [KeyRecord]) throws
        -> [UInt8]
    {
        let header = Header(state: state, cursor: cursor, counter: counter, records: records.count)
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
        let records = try SnapshotReader.decodeRecords(Array(payload))
        guard records.count == header.records else { throw SnapshotError(.truncated, "a backup page is truncated") }
        return records
    }
}
