import KVDocuments
import KVProtocols

/// Where the controller keeps its state. Writes are durable on return.
protocol StatePersistence {
    mutating func load() throws(StorageError) -> StoredState
    /// Saves the state and the map atomically. A `nil` map leaves the stored map unchanged.
    mutating func save(_ state: ControllerState, map: ClusterMap?) throws(StorageError)
    /// Saves the changed segments of the log.
    func save(_ log: EventLog) throws(StorageError)
    /// Saves the result of a recovery.
    mutating func installRecovery(_ state: ControllerState, map: ClusterMap) throws(StorageError)
    /// Non-nil once this object rejects all writes, because another controller may have taken over. The error describes
    /// the outcome of the last write.
    var revocationError: ControllerError? { get }
}

extension StatePersistence {
    mutating func installRecovery(_ state: ControllerState, map: ClusterMap) throws(StorageError) {
        try save(state, map: map)
    }
    var revocationError: ControllerError? { nil }
}

/// The result of `StatePersistence.load`. Empty before the first start.
struct StoredState {
    var state: ControllerState?
    var map: ClusterMap?
    var events: [ClusterEvent] = []
}
