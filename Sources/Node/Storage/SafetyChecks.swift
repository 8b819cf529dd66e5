import KVProtocols

extension NodeStorage {
    /// Fails the storage because a safety check has failed. As after a failed sync, nothing more becomes durable or is
    /// acknowledged until the directory is reopened, and `StorageEvent.failed` follows. The process keeps running.
    @inline(never)
    package func halt(because violation: String) {
        guard failure == nil else { return }
        let error = StorageError(safetyViolation: violation)
        failure = error
        notify(.failed(error))
    }

    /// The last check before a vote is sent: whether the entries up to `position` are durable. Halts if they are not.
    @inline(__always)
    package func mayVote(upTo position: UInt64) -> Bool {
        guard position > durablePosition else { return true }
        halt(because: "a vote was released before its journal entry was durable")
        return false
    }
}

extension StorageError {
    private static let safetyCause = "safety check"

    init(safetyViolation violation: String) {
        self.init(
            .poisoned,
            "a safety check failed: \(violation). This is a bug or faulty memory; restart the node, and report this "
                + "message", cause: Self.safetyCause)
    }

    package var isSafetyViolation: Bool { cause == Self.safetyCause }
}
