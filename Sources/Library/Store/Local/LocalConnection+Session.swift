import KVClient
import KVLimits
import KVNode
import KVNodeHTTP
import KVHTTP
import KVOperations
import KVProtocols
import KVService

extension LocalConnection {
    func sendSessionSteps(
        _ steps: [SessionStep], ttl: Duration, within limit: Duration
    ) async throws(StoreError) -> [SessionStep.Result] {
        let seconds = try Arguments.ttlSeconds(ttl)
        let operations = try steps.map(SessionOperation.init)
        let results = try await frontEnd.requireListener(isWrite: true).perform(isWrite: true, within: limit) {
            service throws(ServiceError) in
            try await service.run(
                session: operations, ttl: seconds, timeout: RetryBudget.serverTimeoutMilliseconds(within: limit),
                as: Self.hostGrant,
                lease: MemoryLease(service.responseBudget))
        }
        return zip(results, operations).map { result, operation in
            switch result {
            case .stored(let receipt, let version): return .held(receipt: receipt.description, version: version)
            case .outdated(let receipt): return .outdated(receipt: receipt.description)
            case .deleted: return .deleted
            case .failed(let failure):
                if case .put = operation, case .conditionFailed(let current) = failure.outcome {
                    return .conflict(current)
                }
                let error = StoreError(StatusMapping.problem(of: failure, to: operation), isWrite: true)
                if error.code == StatusMapping.keyNotFoundProblem.code { return .gone }
                return error.kind == .conflict ? .replaced : .failed(error)
            }
        }
    }
}

extension SessionOperation {
    fileprivate init(_ step: SessionStep) throws(StoreError) {
        func receipt(_ text: String) throws(StoreError) -> SessionReceipt {
            guard let receipt = SessionReceipt(text) else {
                throw StoreError(StatusMapping.unexpectedResultProblem, isWrite: false)
            }
            return receipt
        }
        switch step.action {
        case .put(let value, let version):
            self = .put(step.key, value: value, version.map { .version([$0]) } ?? .absent)
        case .renew(let text): self = .renew(step.key, try receipt(text))
        case .delete(let text): self = .delete(step.key, try receipt(text))
        }
    }
}
