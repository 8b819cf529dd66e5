import KVProtocols

/// The command that an `ImportWriter` serves.
enum WritePurpose {
    case importing
    /// Overwriting also rewrites equal values, which gives them new versions.
    case restoring

    var retryTimeout: Duration { self == .importing ? .seconds(30) : .seconds(60) }

    /// Repeats `attempt` after temporary failures.
    /// - Throws: the last failure, with the command's message and exit code.
    func run<Answer>(at key: Key, _ retry: Retry, _ attempt: () async throws -> Answer) async throws -> Answer {
        if self == .restoring {
            return try await retry.run(
                explanation: {
                    "\(ImportReport.quoted(key.bytes)) could not be written: \($0). Run the same command again to resume"
                }, attempt)
        }
        do {
            return try await retry.run(explanation: { $0 }, attempt)
        } catch let failure as CommandFailure {
            throw CommandFailure(
                .error,
                "the import stopped at \(ImportReport.quoted(key.bytes)): \(failure.message). The totals omit requests "
                    + "that were in progress. To resume, fix the cause and run the same command again")
        }
    }
}
