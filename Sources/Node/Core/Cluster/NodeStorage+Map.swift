import FoundationEssentials
import KVProtocols
import KVStorage

/// Stores the cluster map in the node's metadata. A metadata value is limited to 1 MiB, and a map of 16,384 partitions
/// is larger, so the map is stored in parts. There are two sets of parts, and a header that names the current set. The
/// header is written last, so a crash during a write leaves the previous map intact.
extension NodeStorage {
    private struct Head: Codable {
        var set: Int
        var parts: Int
        var bytes: Int
    }

    static let headName = "map"
    private static let partBytes = 512 << 10

    static func name(_ set: Int, _ part: Int) -> String { "map_\(set)_\(part)" }

    /// Stores the map, which becomes durable with the next commit. O(partitions).
    func saveMap(_ map: ClusterMap) throws {
        let bytes = try Array(JSONEncoder.sorting.encode(map))
        let old = try mapHead()
        let set = old.map { 1 - $0.set } ?? 0
        var parts = 0
        for start in stride(from: 0, to: bytes.count, by: Self.partBytes) {
            saveNodeMetadata(Self.name(set, parts), Array(bytes[start..<min(start + Self.partBytes, bytes.count)]))
            parts += 1
        }
        saveNodeMetadata(
            Self.headName, try Array(JSONEncoder.sorting.encode(Head(set: set, parts: parts, bytes: bytes.count))))
        if let old { forgetParts(old) }
    }

    func forgetMap() {
        do {
            if let old = try mapHead() { forgetParts(old) }
        } catch {
            // Without a header the parts are never read; a later map overwrites them.
        }
        saveNodeMetadata(Self.headName, nil)
    }

    /// Returns the most recently saved map; `nil` if there is none.
    /// - Throws: `.damaged` if the map is unreadable or has a different number of partitions, and the storage's errors.
    func savedMap(partitions: Int) throws -> ClusterMap? {
        guard let head = try mapHead() else { return nil }
        var bytes: [UInt8] = []
        for part in 0..<head.parts { bytes += try node(Self.name(head.set, part)) ?? [] }
        guard bytes.count == head.bytes else { throw Self.unreadable("\(bytes.count) bytes instead of \(head.bytes)") }
        let map: ClusterMap
        do {
            map = try JSONDecoder().decode(ClusterMap.self, from: Data(bytes))
        } catch {
            throw Self.unreadable("\(error)")
        }
        guard map.partitions.count == partitions else {
            throw Self.unreadable("it has \(map.partitions.count) partitions, but the configuration has \(partitions)")
        }
        return map
    }

    private func mapHead() throws -> Head? {
        guard let bytes = try node(Self.headName) else { return nil }
        let head: Head
        do {
            head = try JSONDecoder().decode(Head.self, from: Data(bytes))
        } catch {
            throw Self.unreadable("\(error)")
        }
        guard 0...1 ~= head.set, 0...1_024 ~= head.parts else { throw Self.unreadable("its header is invalid") }
        return head
    }

    private func forgetParts(_ head: Head) {
        for part in 0..<head.parts { saveNodeMetadata(Self.name(head.set, part), nil) }
    }

    private static func unreadable(_ cause: String) -> StorageError {
        StorageError(
            .damaged, "the stored cluster map is corrupt; restore the data directory, or \(StorageError.rebuildAdvice)",
            cause: cause)
    }
}
