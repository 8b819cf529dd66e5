package import HTTPTypes
internal import HummingbirdCore
package import KVHTTP
package import KVNode
package import KVOperations
package import KVProtocols
package import KVService

/// The only code that maps outcomes to HTTP statuses. The in-process client also derives its errors from these
/// statuses.
///
/// | outcome | status |
/// |---|---|
/// | `transacted` | 200 |
/// | `written` | 200, 201 when `If-None-Match: *` created the key |
/// | `value` | 200 |
/// | `absent` | 404 for a read, 204 for a delete |
/// | `conditionFailed` | 412 with the current `ETag` |
/// | `notANumber` | 409 |
/// | `rejected` | 503, 507 or 413: nothing was or will be written |
/// | `unknown` | 504, the write may take effect now, later or never |
package enum StatusMapping {
    /// The successful outcomes.
    package enum Success {
        case written(HTTPResponse.Status, Version, acks: Int, required: Int, value: Int64?)
        case value(Record)
        /// A delete found nothing to delete.
        case nothingToDelete
    }

    /// Maps a successful outcome to its response.
    /// - Throws: the `Problem` for a failed outcome.
    package static func success(of result: OperationResult, to operation: Operation) throws(Problem) -> Success {
        switch result.outcome {
        case .value(let record):
            guard record.value != nil else { throw keyNotFoundProblem }
            return .value(record)
        case .absent:
            guard case .delete = operation else { throw keyNotFoundProblem }
            return .nothingToDelete
        case .written(let version, let acks, let required, let value):
            var status = HTTPResponse.Status.ok
            if case .put(_, _, _, .absent) = operation { status = .created }
            return .written(status, version, acks: acks, required: required, value: value)
        case .conditionFailed(let current):
            throw conditionFailed(current)
        case .notANumber(let current):
            throw Problem(
                .conflict, "not_a_number",
                "cannot increment: the value is not an integer, or the result overflows 64 bits",
                outcome: .notApplied, headers: [.eTag: current.entityTag])
        case .rejected(let rejection):
            throw rejectionProblem(rejection, isWrite: operation.isWrite)
        case .unknown(let acked, let required):
            throw unknownOutcomeProblem(acked: acked, required: required, isWrite: operation.isWrite)
        case .barrierPassed, .transacted: throw unexpectedResultProblem
        }
    }

    /// Returns whether the transaction's comparisons were all true, and the outcomes of the operations in the branch
    /// that ran. If a comparison was false, the `otherwise` branch ran, and its writes have taken effect.
    /// - Throws: a `Problem` if the transaction was not applied, or its outcome is unknown.
    package static func results(
        of outcome: Outcome, to transaction: Transaction
    ) throws(Problem) -> (comparisonsHeld: Bool, outcomes: [Outcome]) {
        if case .transacted(let comparisonsHeld, let outcomes) = outcome { return (comparisonsHeld, outcomes) }
        do throws(Problem) {
            _ = try success(of: OperationResult(outcome: outcome, leader: nil), to: .transaction(transaction))
        } catch {
            guard case .notANumber = outcome else { throw error }
            var keys: Set<String> = []
            for case .increment(let key, _, _) in transaction.then + transaction.otherwise { keys.insert("\"\(key)\"") }
            var problem = error
            problem.detail += "; the transaction increments \(keys.sorted().joined(separator: ", "))"
            throw problem
        }
        throw unexpectedResultProblem
    }

    /// The problem for `SessionResult.failed`.
    package static func problem(of result: OperationResult, to operation: SessionOperation) -> Problem {
        do { _ = try success(of: result, to: operation.standInPut) } catch { return error }
        return unexpectedResultProblem
    }

    /// The problem for a failed count or delete of the keys with a prefix (`KeyService.countOrDelete`).
    package static func problem(ofPrefixOperation failure: Outcome) -> Problem {
        if case .rejected(let rejection) = failure { return rejectionProblem(rejection, isWrite: true) }
        return Problem(
            .gatewayTimeout, "outcome_unknown",
            "some deletes were not acknowledged in time and may take effect now, later or never; repeat the "
                + "request to delete the remaining keys", outcome: .unknown)
    }

    package static let responseFullProblem = Problem(
        .contentTooLarge, "batch_answer_full",
        "the response has reached its limit of \(ServiceLimits.maximumResponseValueBytes) bytes of values; request this key again"
    )

    package static let unexpectedResultProblem = Problem(
        .internalServerError, "internal", "internal error: the result does not match the type of operation")

    package static let keyNotFoundProblem = Problem(.notFound, "not_found", "the key does not exist")

    static func conditionFailed(_ current: Version?) -> Problem {
        Problem(
            .preconditionFailed, "condition_failed",
            current.map { "the key's version is \($0)" }
                ?? "the key does not exist", outcome: .notApplied,
            headers: current.map { [.eTag: $0.entityTag] } ?? [:])
    }

    private static func unknownOutcomeProblem(acked: Int, required: Int, isWrite: Bool) -> Problem {
        Problem(
            .gatewayTimeout, "outcome_unknown",
            isWrite
                ? "the outcome is unknown: \(acked) of \(required) required replicas acknowledged the write before a timeout or a change of leader. It may take effect now, later or never; read the key before retrying"
                : "the leader did not respond in time",
            outcome: isWrite ? .unknown : nil, acked: acked, required: required)
    }

    static func rejectionProblem(_ rejection: OperationRejection, isWrite: Bool) -> Problem {
        var problem: Problem
        switch rejection {
        case .noQuorum(let reachable, let required):
            problem = .serviceUnavailable(
                "no_quorum",
                "the key's partition has no quorum: only \(reachable) of \(required) required replicas can be reached; `kv status` shows which nodes are down"
            )
            problem.acked = 0
            problem.required = required
        case .timeout:
            problem = .serviceUnavailable(
                "timeout",
                "the request timed out before the operation could start; retry, and if it persists, check with `kv status` that enough nodes are up"
            )
        case .electing:
            problem = .serviceUnavailable("electing", "the key's partition is electing a leader; retry shortly")
        case .notLeader:
            problem = .serviceUnavailable("not_leader", "the leader of the key's partition is changing; retry shortly")
        case .overloaded:
            problem = .serviceUnavailable(
                "overloaded",
                "a node has reached its limit of waiting operations, unflushed writes or memory for responses; retry later, or send smaller requests"
            )
        case .tooLarge:
            return Problem(
                .contentTooLarge, "transaction_too_large",
                "the transaction was rejected because its gets read more than \(Transaction.maximumReadBytes) bytes of values; read fewer keys",
                outcome: .notApplied)
        case .full:
            problem = Problem(
                .insufficientStorage, "disk_full",
                "the disk is full, nearly full or read-only on the key's leader or on too many of its replicas; free disk space or delete keys",
                outcome: .notApplied)
        case .failed:
            problem = .serviceUnavailable(
                "storage_failed",
                "storage failed on the key's leader, its record of the key is unreadable, or the cluster has removed or "
                    + "rejected this node; retry on another node, and see `kv status`"
            )
        }
        if !isWrite { problem.outcome = nil }
        return problem
    }
}

extension Problem {
    package init(_ error: ServiceError) {
        let (code, detail) = (error.code.rawValue, error.message)
        switch error.code {
        case .badParameter, .duplicateKey, .differentSlots: self = .badRequest(code, detail)
        case .forbidden: self = .forbidden(detail)
        case .notAMember: self.init(.notFound, code, detail + "; the controller's /map?key= lists the replicas")
        case .valueTooLarge, .transactionTooLarge: self.init(.contentTooLarge, code, detail, outcome: .notApplied)
        case .noPartition: self.init(.serviceUnavailable, code, detail, headers: [.retryAfter: "1"])
        case .overloaded, .tooManyStreams, .notReady, .noMap, .damaged, .storageFailed:
            self = .serviceUnavailable(code, detail)
        case .diskFull: self.init(.insufficientStorage, code, detail, outcome: .notApplied)
        }
    }
}

extension HTTPResponse.Status {
    fileprivate static let insufficientStorage = Self(code: 507, reasonPhrase: "Insufficient Storage")
}
