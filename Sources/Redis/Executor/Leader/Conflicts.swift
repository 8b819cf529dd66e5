import KVRedisCommands

/// Tracks the transaction conflicts of a batch, and narrows their cause down to one request. A conflict means that a
/// record changed after the batch read it. Only writes over HTTP, expiry or a failover cause conflicts.
struct Conflicts {
    static let error = CommandError(
        code: "BUSY",
        "the command was not applied, because its keys kept changing or expiring while it ran; use fewer keys at a time"
    )

    /// The number of conflicts after which a request that runs alone is rejected. Once its attempts have taken
    /// `slowMilliseconds` in total, the smaller `maximumSlowAttempts` applies instead.
    private static let maximumAttempts = 16
    private static let maximumSlowAttempts = 3
    private static let slowMilliseconds: UInt64 = 500

    private(set) var count = 0
    /// How many of the batch's requests may run. The listener resends the rest.
    private(set) var requestLimit = Int.max
    private var singleRequestAttempts = 0
    private var singleRequestMilliseconds: UInt64 = 0
    private var conflictsWhileRejecting = 0

    /// Whether the first request gets `error` instead of running.
    var rejectsFirstRequest: Bool {
        singleRequestAttempts
            >= (singleRequestMilliseconds >= Self.slowMilliseconds ? Self.maximumSlowAttempts : Self.maximumAttempts)
    }

    /// Whether the conflicts continue even though no request runs, so that the batch cannot complete.
    var isUnresolvable: Bool { conflictsWhileRejecting > 1 }

    /// Records a conflict, given how many requests of the batch ran and for how long.
    mutating func recordConflict(requestCount: Int, milliseconds: UInt64) {
        count += 1
        // Several batches commit together, so another batch may have caused the first conflict.
        guard count > 1 else { return }
        requestLimit = max(requestCount / 4, 1)
        if rejectsFirstRequest {
            conflictsWhileRejecting += 1
        } else if requestCount <= 1 {
            singleRequestAttempts += 1
            singleRequestMilliseconds += milliseconds
        }
    }
}
