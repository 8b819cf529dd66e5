import KVProtocols

/// The command for which keys are written. It determines how failed writes are retried and reported.
enum WritePurpose {
    case importing
    case restoring

    /// How long a restore waits for disk space. When a restore deletes keys, the nodes free their space within a few
    /// flushes of the journal to the backend.
    static let freeSpaceTimeout = Duration.seconds(12)

    /// Turns a rejection for lack of space into a permanent failure of the restore.
    /// - Parameter effect: the start of the message, which states what could not be done.
    static func diskFullFailure(_ rejection: TransferError, _ effect: String) -> TransferError {
        var failure: TransferError = rejection
        failure.isTransient = false
        failure.message =
            "\(effect): too many disks are full or read-only, and `kv status` names them. Enlarge the disks or delete "
            + "keys. Then run the same command again to resume"
        return failure
    }

    var retryTimeout: Duration { self == .importing ? .seconds(30) : .seconds(60) }

    /// Runs `attempt`, and repeats it after transient failures.
    /// - Parameter key: the key to mention in a failure message. An import evaluates it after the last attempt.
    /// - Throws: the last failure, with the message and exit code that suit an import or a restore.
    func runWithRetries<Response>(key: @autoclosure () -> Key, _ retry: Retry, _ attempt: () async throws -> Response)
        async throws -> Response
    {
        if self == .restoring { return try await runForRestore(key(), retry, attempt) }
        do {
            return try await retry.run(timeoutMessage: { $0 }, attempt)
        } catch let failure as TransferError {
            throw TransferError(
                .error,
                "the import stopped at \(ImportReport.quoted(key().bytes)): \(failure.message). The totals omit "
                    + "requests that were in progress. To resume, fix the cause and run the same command again")
        }
    }

    private func runForRestore<Response>(_ key: Key, _ retry: Retry, _ attempt: () async throws -> Response)
        async throws
        -> Response
    {
        let name: String = ImportReport.quoted(key.bytes)
        var diskFullSince: ContinuousClock.Instant?
        return try await retry.run {
            "\(name) could not be written: \($0). Run the same command again to resume"
        } _: {
            // Measure from the start of the attempt, because the client itself retries until its timeout.
            let attemptStartedAt: ContinuousClock.Instant = retry.now()
            do { return try await attempt() } catch let failure as TransferError where failure.isDiskFull {
                let since: ContinuousClock.Instant = diskFullSince ?? attemptStartedAt
                diskFullSince = since
                guard retry.now() - since >= Self.freeSpaceTimeout else { throw failure }
                throw Self.diskFullFailure(failure, "\(name) could not be written")
            }
        }
    }
}
