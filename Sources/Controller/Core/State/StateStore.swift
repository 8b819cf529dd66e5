import KVDocuments
import KVProtocols
import Logging

/// Owns the controller's durable state and the cluster map. They change only by `commit`, `updateAndSaveLater` and
/// `installRecovery`.
final class StateStore {
    private(set) var state: ControllerState
    /// The newest published map; `nil` before the first one.
    private(set) var clusterMap: ClusterMap?
    /// Why the last save failed; `nil` after a successful commit.
    private(set) var saveFailure: String?
    let events: EventRecorder
    let publishedMap = PublishedMap()

    private var persistence: any StatePersistence
    let clock: ControllerClock
    private var veto: () -> ControllerError? = { nil }
    private var isDirty = false
    private var stateSavedAt: Int
    private var eventsSavedAt: Int

    /// Loads the stored state, or saves `initial` if there is none.
    init(_ persistence: any StatePersistence, initial: ControllerState, logger: Logger, clock: ControllerClock)
        throws(StorageError)
    {
        var persistence = persistence
        let loaded = try persistence.load()
        let now = clock.monotonic()
        var state = loaded.state ?? initial
        if loaded.state == nil { try persistence.save(state, map: nil) }
        for index in state.work.indices { state.work[index].resume(now: now, wall: clock.wall()) }
        self.state = state
        self.persistence = persistence
        self.clock = clock
        clusterMap = loaded.map
        publishedMap.value = loaded.map
        events = EventRecorder(stored: loaded.events, logger: logger, clock: clock)
        stateSavedAt = now
        eventsSavedAt = now
    }

    /// Makes commits fail whenever `veto` returns an error, so that an outdated state never produces a map.
    func setCommitVeto(to veto: @escaping () -> ControllerError?) { self.veto = veto }

    var isReadOnly: Bool { veto() != nil }

    /// Whether this is a separate controller that has handed its state over to the system partition, and so to an
    /// embedded controller.
    var isRetired: Bool { clusterMap?.system != nil && persistence is ControllerStore }

    /// Changes the state and the map together. Both are durable before they take effect. A new map gets the next epoch.
    /// - Throws: `ControllerError`. Nothing has changed, unless the code is `.outcomeUnknown`.
    func commit(_ change: (inout ControllerState, inout ClusterMap?) -> Void) throws(ControllerError) {
        if let error = veto() { throw error }
        guard !isRetired else { throw SystemChanges.retiredError }
        var (nextState, nextMap) = (state, clusterMap)
        change(&nextState, &nextMap)
        let isNewMap = nextMap != clusterMap
        if isNewMap { nextMap?.epoch = (clusterMap?.epoch ?? 0) + 1 }
        try saveAndPublish(nextState, newMap: isNewMap ? nextMap : nil)
    }

    /// Applies a change in memory immediately, and saves it within seconds. A crash may lose the change.
    func updateAndSaveLater(_ change: (inout ControllerState) -> Void) {
        change(&state)
        isDirty = true
    }

    /// Installs the result of a recovery, even while commits are rejected. The map keeps its epoch.
    func installRecovery(_ state: ControllerState, map: ClusterMap) throws(ControllerError) {
        try saveAndPublish(state, newMap: map, isRecovery: true)
    }

    func saveIfDue(now: Int) {
        if now - eventsSavedAt >= 1000 { saveEvents(now: now) }
        if isDirty, now - stateSavedAt >= 3000 { saveState(now: now) }
    }

    func flush() {
        let now = clock.monotonic()
        saveEvents(now: now)
        if isDirty { saveState(now: now) }
    }

    private func saveAndPublish(_ next: ControllerState, newMap: ClusterMap?, isRecovery: Bool = false)
        throws(ControllerError)
    {
        var next = next
        next.format = ControllerState.format(level: (newMap ?? clusterMap)?.level ?? ClusterLevel.oldestStored)
        do {
            if isRecovery, let newMap {
                try persistence.installRecovery(next, map: newMap)
            } else {
                try persistence.save(next, map: newMap)
            }
        } catch {
            recordSaveFailure(error)
            throw persistence.revocationError
                ?? ControllerError(.unavailable, "The controller cannot save its state: \(error)")
        }
        if saveFailure != nil {
            events.log(.alarmCleared, .info, "The controller can save its state again", code: .controllerStorageFailed)
        }
        (state, clusterMap) = (next, newMap ?? clusterMap)
        publishedMap.value = clusterMap
        (saveFailure, isDirty, stateSavedAt) = (nil, false, clock.monotonic())
    }

    private func saveState(now: Int) {
        stateSavedAt = now
        do {
            try commit { _, _ in }
        } catch {
            events.logger.debug("failed to save the state", metadata: ["reason": "\(error)"])
        }
    }

    private func saveEvents(now: Int) {
        eventsSavedAt = now
        guard !events.eventLog.dirtySegments.isEmpty else { return }
        do {
            try persistence.save(events.eventLog)
            events.markStored()
        } catch {
            recordSaveFailure(error)
        }
    }

    private func recordSaveFailure(_ error: StorageError) {
        guard persistence.revocationError == nil else { return }
        if saveFailure == nil {
            events.raise(
                HealthFinding(
                    .controllerStorageFailed,
                    "The controller cannot save its state, so re-replication is paused: \(error)"))
        }
        saveFailure = error.description
    }
}
