import KVProtocols

/// Thrown when a node finds at startup that its data is corrupt: part of the data was changed, truncated or lost.
struct CorruptDataError: Error {
    let error: StorageError

    /// Runs a step of a node's startup.
    /// - Throws: `CorruptDataError` in place of a `.damaged` storage error; any other error from `step`.
    static func wrappingErrors<Result>(_ step: () async throws -> Result) async throws -> Result {
        do {
            return try await step()
        } catch let error as StorageError where error.code == .damaged {
            throw CorruptDataError(error: error)
        }
    }
}
