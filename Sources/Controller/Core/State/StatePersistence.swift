import KVDocuments
import KVProtocols

/// Where the controller keeps its state. Writes are durable on return.
protocol StatePersistence {
    mutating func load() throws(StorageError) -> StoredState
    /// Saves both atomically. A `nil` map leaves the stored map unchanged.
    mutating func save(_ state: ControllerState, map: ClusterMap?) throws(StorageError)
    /// Saves the changed segments of the log.
    func save(_ log: EventLog) throws(StorageError)
}

/// Empty before the first start.
struct StoredState {
    var state: ControllerState?
    var map: ClusterMap?
    var events: [ClusterEvent] = []
}
