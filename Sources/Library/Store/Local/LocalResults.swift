import HTTPTypes
import KVClient
import KVHTTP
import KVNode
import KVNodeHTTP
import KVOperations
import KVProtocols
import KVService

// These extensions convert a node's outcomes into the client's results. They use the HTTP API's `StatusMapping`, so
// that the in-process client and the HTTP client report the same error kind, code and message.

extension StoreError {
    init(_ problem: Problem, isWrite: Bool, version: Version? = nil) {
        self.init(
            status: problem.status.code, code: problem.code, outcome: problem.outcome?.rawValue, problem.detail,
            isWrite: isWrite, version: version)
    }

    /// Converts an error that the service threw, which always means that nothing was applied.
    init(rejection: ServiceError, isWrite: Bool) {
        var problem = Problem(rejection)
        problem.outcome = .notApplied
        self.init(problem, isWrite: isWrite)
    }
}

extension BatchResult {
    /// The result of one operation. An absent key is not an error.
    /// - Parameter isSingleCall: whether the operation was called on its own, not in a batch or a transaction. If so,
    ///   an error also includes the key's version.
    init(_ outcome: Outcome, of operation: Operation, isSingleCall: Bool = false) {
        do throws(Problem) {
            switch (
                try StatusMapping.success(of: OperationResult(outcome: outcome, leader: nil), to: operation), operation
            ) {
            case (.value(let record), .get(let key)): self.init(entry: Entry(key, record))
            case (.written(_, let version, _, _, let number), .put),
                (.written(_, let version, _, _, let number), .increment):
                self.init(version: version, number: number)
            case (.written, .delete), (.nothingToDelete, _): self.init()
            default: throw StatusMapping.unexpectedResultProblem
            }
        } catch {
            guard error.code != StatusMapping.keyNotFoundProblem.code else {
                self.init()
                return
            }
            self.init(
                error: StoreError(
                    error, isWrite: operation.isWrite, version: isSingleCall ? outcome.currentVersion : nil))
        }
    }
}

extension Outcome {
    /// The key's version, if the outcome is a failure that reports it.
    var currentVersion: Version? {
        switch self {
        case .conditionFailed(let current): current
        case .notANumber(let current): current
        default: nil
        }
    }
}

extension Entry {
    init(_ key: Key, _ record: Record) {
        self.init(
            key: key.description, value: record.value ?? [], version: record.version,
            expiresAt: record.expiresAt == 0 ? nil : record.expiresAt)
    }
}

extension Expiry {
    /// - Parameter expiresAt: `nil` or 0 means never.
    init(version: Version, until expiresAt: UInt64?, in service: KeyService) {
        let time = expiresAt == 0 ? nil : expiresAt
        self.init(version: version, ttl: time.map { .seconds(service.remainingTTL(until: $0)) }, expiresAt: time)
    }
}

extension Condition {
    init(_ condition: StoreClient.Condition) {
        switch condition {
        case .always: self = .none
        case .ifAbsent: self = .absent
        case .ifVersion(let version): self = .version([version])
        }
    }
}
