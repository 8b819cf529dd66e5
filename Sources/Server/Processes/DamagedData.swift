import KVProtocols

/// The data that a node starts with is damaged: a part of it was changed, cut off or lost.
struct DamagedData: Error {
    let error: StorageError

    /// Runs a step of a node's start.
    /// - Throws: `DamagedData` instead of an error that says so; any other error of `step`.
    static func naming<Result>(_ step: () async throws -> Result) async throws -> Result {
        do {
            return try await step()
        } catch let error as StorageError where error.code == .damaged {
            throw DamagedData(error: error)
        }
    }
}
