import FoundationEssentials
import KVDocuments
import KVProtocols

/// Stores the controller's state as metadata in a backend.
///
/// The cluster map is split into parts. Successive maps are written alternately to two sets of metadata entries, called
/// slots (unrelated to hash slots). The head entry holds the state, the current slot and the map's checksum, and comes
/// last in the batch. Backends apply batches in order, so a crash leaves either the old head with the old map, or the
/// new head with the new map.
struct ControllerStore: StatePersistence {
    private struct Head: Codable {
        var state: ControllerState
        var map: MapPointer?
    }

    private struct MapPointer: Codable {
        var slot: Int
        var parts: Int
        var checksum: UInt32
    }

    private static let headName = StoreOwnership.controllerMetadataName
    /// The size of each part of the map, in bytes. A metadata value holds at most 1 MiB.
    private static let partBytes = 512 << 10

    private let backend: any StorageBackend
    private let encoder: JSONEncoder
    private let decoder = JSONDecoder()
    private var mapPointer: MapPointer?

    init(backend: any StorageBackend) {
        self.backend = backend
        encoder = JSONEncoder()
        encoder.outputFormatting = [.sortedKeys]
    }

    /// Loads the state, the map and the events.
    /// - Throws: `StorageError`: `.damaged` if the stored bytes are invalid, `.foreign` if they have a newer format, or
    ///   the backend's errors.
    mutating func load() throws(StorageError) -> StoredState {
        var loaded = StoredState()
        guard let bytes = try backend.metadata(.node, ControllerStore.headName) else { return loaded }
        let head: Head = try decode(bytes, "state")
        let newest = ControllerState.format(level: ClusterLevel.newest)
        guard 1...newest ~= head.state.format else {
            throw StorageError(
                .foreign,
                "The controller's data directory has format \(head.state.format), but this release supports "
                    + "formats up to \(newest). Use the release that wrote it.")
        }
        loaded.state = head.state
        mapPointer = head.map
        if let mapPointer { loaded.map = try loadMap(mapPointer) }
        for segment in 0..<EventLog.segmentCount {
            guard let bytes = try backend.metadata(.node, "events_\(segment)") else { continue }
            let events: [ClusterEvent] = try decode(bytes, "event log")
            loaded.events += events
        }
        return loaded
    }

    private func loadMap(_ mapPointer: MapPointer) throws(StorageError) -> ClusterMap {
        var bytes: [UInt8] = []
        var checksum = CRC32C()
        for part in 0..<mapPointer.parts {
            guard let piece = try backend.metadata(.node, ControllerStore.partName(mapPointer.slot, part)) else {
                throw StorageError(
                    .damaged,
                    "Part \(part) of the stored cluster map is missing. Restore the controller's data directory.")
            }
            bytes += piece
        }
        checksum.update(bytes)
        guard checksum.value == mapPointer.checksum else {
            throw StorageError(
                .damaged,
                "The stored cluster map is corrupt (checksum mismatch). Restore the controller's data "
                    + "directory.")
        }
        return try decode(bytes, "cluster map")
    }

    /// Stores the state, and the map if one is given. Durable on return.
    mutating func save(_ state: ControllerState, map: ClusterMap?) throws(StorageError) {
        var batch: [StorageOperation] = []
        var next = mapPointer
        if let map {
            let bytes = try encode(map)
            let slot = mapPointer?.slot == 0 ? 1 : 0
            var checksum = CRC32C()
            checksum.update(bytes)
            var part = 0
            for start in stride(from: 0, to: bytes.count, by: ControllerStore.partBytes) {
                let piece = Array(bytes[start..<min(bytes.count, start + ControllerStore.partBytes)])
                batch.append(.metadata(.node, ControllerStore.partName(slot, part), piece))
                part += 1
            }
            next = MapPointer(slot: slot, parts: part, checksum: checksum.value)
        }
        batch.append(.metadata(.node, ControllerStore.headName, try encode(Head(state: state, map: next))))
        try backend.apply(batch)
        mapPointer = next
    }

    /// Stores the segments of the event log that changed.
    func save(_ log: EventLog) throws(StorageError) {
        var batch: [StorageOperation] = []
        for segment in log.dirtySegments.sorted() {
            batch.append(.metadata(.node, "events_\(segment)", try encode(log.events(inSegment: segment))))
        }
        if !batch.isEmpty { try backend.apply(batch) }
    }

    static func metadataNames(in backend: any StorageBackend) throws(StorageError) -> [String] {
        var names = [headName] + (0..<EventLog.segmentCount).map { "events_\($0)" }
        for slot in 0...1 {
            var part = 0
            while try backend.metadata(.node, partName(slot, part)) != nil {
                names.append(partName(slot, part))
                part += 1
            }
        }
        return names
    }

    private static func partName(_ slot: Int, _ part: Int) -> String { "map_\(slot)_\(part)" }

    private func encode(_ value: some Encodable) throws(StorageError) -> [UInt8] {
        do {
            return Array(try encoder.encode(value))
        } catch {
            throw StorageError(.invalid, "Cannot encode the controller's state: \(error)")
        }
    }

    private func decode<Value: Decodable>(_ bytes: [UInt8], _ subject: String) throws(StorageError) -> Value {
        do {
            return try decoder.decode(Value.self, from: Data(bytes))
        } catch {
            throw StorageError(.damaged, "The controller's stored \(subject) is corrupt. Restore its data directory.")
        }
    }
}
