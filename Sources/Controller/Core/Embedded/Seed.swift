import FoundationEssentials
import KVDocuments
import KVProtocols

/// The initial content of a system partition, the replicated partition that stores an embedded controller's state.
///
/// The seed is carried in the cluster map that creates the partition. That map comes from cluster creation, a retiring
/// controller or a recovery. Once any node has the map, the process that produced the map is no longer needed.
struct Seed: Codable {
    private static let maximumEvents = 200

    var state: ControllerState
    var events: [ClusterEvent]

    /// Decodes the map's seed. Returns `nil` if the map has none.
    init?(in map: ClusterMap) throws(StorageError) {
        guard let text = map.seed else { return nil }
        self = try StateCoding.decode(Array(text.utf8))
    }

    init(_ store: StateStore, settings: ControllerSettings) {
        // The newest event is always kept, so that its ID is not reused.
        let all: [ClusterEvent] = store.events.eventLog.events
        let kept: [ClusterEvent] = all.filter { !$0.isRoutine || $0.id == all.last?.id }.suffix(Self.maximumEvents)
        let unfinishedRestores: [ClusterEvent] = RestoreReport.unfinished(in: all).filter { $0.id != all.last?.id }
        state = store.state
        events = (kept + unfinishedRestores).sorted { $0.id < $1.id }
        state.settings = state.settings ?? SharedSettings(settings)
    }

    func attached(to map: ClusterMap, system: Membership) throws(ControllerError) -> ClusterMap {
        var map = map
        do {
            (map.system, map.seed) = (system, String(decoding: try StateCoding.encode(self), as: UTF8.self))
        } catch {
            throw ControllerError(.unavailable, error.description)
        }
        return map
    }
}

/// The JSON format of seeds and of the system partition's records.
enum StateCoding {
    static func encode(_ value: some Encodable) throws(StorageError) -> [UInt8] {
        let encoder = JSONEncoder()
        encoder.outputFormatting = .sortedKeys
        do { return Array(try encoder.encode(value)) } catch {
            throw StorageError(.invalid, "Cannot encode the controller's state: \(error)")
        }
    }

    static func decode<Value: Decodable>(_ bytes: [UInt8]) throws(StorageError) -> Value {
        do { return try JSONDecoder().decode(Value.self, from: Data(bytes)) } catch {
            throw StorageError(
                .damaged, "Cannot decode the controller's state; install the release that wrote it", cause: "\(error)")
        }
    }
}
