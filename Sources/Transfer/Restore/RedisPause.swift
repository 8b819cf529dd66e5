import KVClient
import KVProtocols

/// Pauses a Redis database during a restore by replacing its root record with a marker. The marker stops the database's
/// commands and its background deletion of unused records.
struct RedisPause: Sendable {
    let target: RestoreTarget
    let marker: [UInt8]

    /// Pauses the database, and returns the root record that the marker replaced.
    func begin(_ database: String) async throws -> RestoreTarget.StoredEntry? {
        let key: Key = RedisRecord.rootKey(of: database)
        var replaced: RestoreTarget.StoredEntry?
        try await target.retrying(key) {
            let root: RestoreTarget.StoredEntry? = try await target.get(key)
            if root?.entry.value == marker { return }
            replaced = root
            try await Self.markingConflictsTransient {
                try await target.store.put(key.description, marker, root.map { .ifVersion($0.version) } ?? .ifAbsent)
            }
        }
        return replaced
    }

    /// Resumes the database by replacing the marker with `root`, or by deleting the marker if `root` is `nil`.
    /// - Returns: `false` if another client has removed the marker, so that the database was not paused throughout.
    func end(_ database: String, root: ImportEntry?) async throws -> Bool {
        let key: Key = RedisRecord.rootKey(of: database)
        var mayHaveRemovedMarker = false
        return try await target.retrying(key) {
            let current: Entry? = try await target.store.get(key.description)
            guard let current, current.value == marker else {
                return mayHaveRemovedMarker && current.flatMap { RedisRecord.restoreID(inRoot: $0.value) } == nil
            }
            try await Self.markingConflictsTransient {
                do throws(StoreError) {
                    guard let root else {
                        return try await target.store.delete(key.description, ifVersion: current.version)
                    }
                    try await target.store.put(key, root.value, expiresAt: root.expiresAt, .ifVersion(current.version))
                } catch {
                    mayHaveRemovedMarker = mayHaveRemovedMarker || error.mayHaveHappened
                    throw error
                }
            }
            return true
        }
    }

    private static func markingConflictsTransient(_ write: () async throws -> Void) async throws {
        do { try await write() } catch let error as StoreError where error.kind == .conflict {
            throw TransferError(.preconditionFailed, "another client keeps changing it", isTransient: true)
        }
    }
}
