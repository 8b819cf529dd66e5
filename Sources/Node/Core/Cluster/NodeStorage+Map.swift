import FoundationEssentials
import KVProtocols
import KVStorage

/// Stores the cluster map in the node's metadata. A metadata value is limited to 1 MiB, and a map of 16,384 partitions
/// is larger, so the map is stored in parts. There are two sets of parts, and a header that names the current set. The
/// header is written last, so a crash during a write leaves the previous map intact.
extension NodeStorage {
    private struct MapHeader: Codable {
        var set: Int
        var parts: Int
        var bytes: Int
    }

    static let mapHeaderKey = "map"
    private static let partBytes = 512 << 10

    static func mapPartKey(_ set: Int, _ part: Int) -> String { "map_\(set)_\(part)" }

    /// Stores the map, which becomes durable with the next commit. O(partitions).
    func saveMap(_ map: ClusterMap) throws {
        let bytes = try Array(JSONEncoder.sortedKeys.encode(map))
        let old = try loadMapHeader()
        let set = old.map { 1 - $0.set } ?? 0
        var parts = 0
        for start in stride(from: 0, to: bytes.count, by: Self.partBytes) {
            saveNodeMetadata(
                Self.mapPartKey(set, parts), Array(bytes[start..<min(start + Self.partBytes, bytes.count)]))
            parts += 1
        }
        saveNodeMetadata(
            Self.mapHeaderKey,
            try Array(JSONEncoder.sortedKeys.encode(MapHeader(set: set, parts: parts, bytes: bytes.count))))
        if let old { deleteParts(old) }
    }

    func deleteMap() {
        do {
            if let old = try loadMapHeader() { deleteParts(old) }
        } catch {
            // Without a header the parts are never read; a later map overwrites them.
        }
        saveNodeMetadata(Self.mapHeaderKey, nil)
    }

    /// Returns the most recently saved map; `nil` if there is none.
    /// - Throws: `.damaged` if the map is unreadable or has a different number of partitions, and the storage's errors.
    func savedMap(partitions: Int) throws -> ClusterMap? {
        guard let header = try loadMapHeader() else { return nil }
        var bytes: [UInt8] = []
        for part in 0..<header.parts { bytes += try nodeMetadata(Self.mapPartKey(header.set, part)) ?? [] }
        guard bytes.count == header.bytes else {
            throw Self.corruptMapError("\(bytes.count) bytes instead of \(header.bytes)")
        }
        let map: ClusterMap
        do {
            map = try JSONDecoder().decode(ClusterMap.self, from: Data(bytes))
        } catch {
            throw Self.corruptMapError("\(error)")
        }
        guard map.partitions.count == partitions else {
            throw Self.corruptMapError(
                "it has \(map.partitions.count) partitions, but the configuration has \(partitions)")
        }
        return map
    }

    private func loadMapHeader() throws -> MapHeader? {
        guard let bytes = try nodeMetadata(Self.mapHeaderKey) else { return nil }
        let header: MapHeader
        do {
            header = try JSONDecoder().decode(MapHeader.self, from: Data(bytes))
        } catch {
            throw Self.corruptMapError("\(error)")
        }
        guard 0...1 ~= header.set, 0...1_024 ~= header.parts else {
            throw Self.corruptMapError("its header is invalid")
        }
        return header
    }

    private func deleteParts(_ header: MapHeader) {
        for part in 0..<header.parts { saveNodeMetadata(Self.mapPartKey(header.set, part), nil) }
    }

    private static func corruptMapError(_ cause: String) -> StorageError {
        StorageError(
            .damaged, "the stored cluster map is corrupt; restore the data directory, or \(StorageError.rebuildAdvice)",
            cause: cause)
    }
}
