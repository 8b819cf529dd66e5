import KVProtocols
public import KVReplication
import KVSystem

extension Node {
    public func trace(
        _ operation: Operation, timeoutMilliseconds: Int
    ) async -> (result: OperationResult, path: WritePath?) {
        guard let key = operation.key else { return (OperationResult(outcome: .rejected(.failed), leader: nil), nil) }
        let partition = key.partition(of: settings.partitions)
        let deadline = Clocks.monotonicMilliseconds() + UInt64(max(1, timeoutMilliseconds))
        return await withCheckedContinuation { continuation in
            let isAccepted = core.enqueue(
                .perform { core in
                    guard let core else {
                        return continuation.resume(
                            returning: (OperationResult(outcome: .rejected(.failed), leader: nil), nil))
                    }
                    core.replicas.traces.begin(operation, in: partition, deadline: deadline, core: core) {
                        continuation.resume(returning: ($0, $1))
                    }
                })
            if !isAccepted {
                continuation.resume(returning: (OperationResult(outcome: .rejected(.failed), leader: nil), nil))
            }
        }
    }
}
