import KVProtocols
import KVSystem
import Synchronization

/// Key listing. The core runs the requests to the leaders: see `Listings`.
extension Node: KeyCounter {
    package var partitionCount: Int { settings.partitions }

    public func list(_ request: ListRequest) async -> ListReply {
        if request.localOnly {
            return await core.listLocally(request) ?? .unavailable(partitionCount: settings.partitions)
        }
        return await listings.run(request) { await listAtLeaders(request) }
    }

    private func listAtLeaders(_ request: ListRequest) async -> ListReply {
        let deadline: UInt64 = Clocks.monotonicMilliseconds() + Self.peerRequestTimeoutMilliseconds
        let cancellation = Cancellation()
        return await withTaskCancellationHandler {
            await withCheckedContinuation { continuation in
                core.run { [partitionCount] core in
                    guard let core else {
                        return continuation.resume(returning: .unavailable(partitionCount: partitionCount))
                    }
                    core.listings.list(
                        request, deadline: deadline, isCancelled: { cancellation.isSet.load(ordering: .relaxed) },
                        completion: { continuation.resume(returning: $0) })
                }
            }
        } onCancel: {
            cancellation.isSet.store(true, ordering: .relaxed)
        }
    }
}

/// Tells the core that the task that waits for a listing was cancelled.
private final class Cancellation: Sendable {
    let isSet = Atomic<Bool>(false)
}
