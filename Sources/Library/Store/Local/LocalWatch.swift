import KVClient
import KVHTTP
import KVNode
import KVNodeHTTP
import KVOperations
import KVProtocols
import KVService
import Synchronization

extension LocalConnection {
    func watch(
        _ target: WatchTarget, after position: String?, _ retryBudget: RetryBudget
    ) async throws(StoreError) -> any WatchSource {
        _ = try target.heartbeat.map(Arguments.heartbeatSeconds)
        let after: WatchCursor?
        do { after = try WatchPositionReporter.parseCursor(position) } catch { throw StoreError(error, isWrite: false) }
        let request =
            target.isExactKey
            ? WatchRequest(
                key: try Arguments.validatedKey(target.keyOrPrefix), values: target.includesValues, after: after)
            : WatchRequest(prefix: Array(target.keyOrPrefix.utf8), values: target.includesValues, after: after)
        let listener = try frontEnd.requireListener(isWrite: false)
        let admitted = try await listener.perform(
            isWrite: false, within: retryBudget.attemptTimeout(isWrite: false, reservesFailoverTime: false)
        ) { service throws(ServiceError) in
            try await service.watch(request, as: Self.hostGrant) { true }
        }
        return try LocalWatch(admitted, target, on: listener)
    }
}

/// Buffers a watch's items between the node and the reader. The buffer is small, because the node also queues items for
/// a paused reader.
private final class WatchQueue: Sendable {
    /// Items that were added together, and their estimated size in memory.
    typealias Batch = (items: [WatchItem], bytes: Int)

    private static let maximumBytes = 512 << 10

    let batches: AsyncThrowingStream<Batch, any Error>
    private let continuation: AsyncThrowingStream<Batch, any Error>.Continuation
    private let bufferedBytes = Atomic(0)

    init() { (batches, continuation) = AsyncThrowingStream.makeStream() }

    /// Adds the items, and then waits until there is space for more.
    /// - Parameter dataBytes: the total size of the items' keys, values and positions.
    func add(_ items: [WatchItem], dataBytes: Int) async {
        let cost = dataBytes + 256 * items.count
        bufferedBytes.add(cost, ordering: .relaxed)
        continuation.yield((items, cost))
        while bufferedBytes.load(ordering: .relaxed) > Self.maximumBytes,
            await RetryBudget.sleepUnlessCancelled(.milliseconds(10))
        {}
    }

    /// Frees the buffer space of a batch that the reader has taken from `batches`.
    func release(_ batch: Batch) { bufferedBytes.subtract(batch.bytes, ordering: .relaxed) }
    func finish(throwing error: (any Error)? = nil) { continuation.finish(throwing: error) }
}

/// Delivers a watch's items to a reader in this process. As over HTTP, a reader that falls too far behind gets a reset.
private final class LocalWatch: WatchSource {
    private let queue = WatchQueue()
    private var batches: AsyncThrowingStream<WatchQueue.Batch, any Error>.Iterator
    private var unread: ArraySlice<WatchItem> = []
    /// Finishing this stream stops the task that delivers the items.
    private let stop: AsyncStream<Never>.Continuation

    init(_ admitted: AdmittedWatch, _ target: WatchTarget, on listener: LocalListener) throws(StoreError) {
        let (stopped, stop) = AsyncStream<Never>.makeStream()
        batches = queue.batches.makeAsyncIterator()
        self.stop = stop
        let id = try listener.beginCall(isWrite: false, deadline: nil) { stop.finish() }
        Task { [queue] in
            await withTaskGroup(of: Void.self) { group in
                group.addTask { for await _ in stopped {} }
                group.addTask { await LocalWatch.deliver(admitted, target, to: queue) }
                await group.next()
                group.cancelAll()
            }
            listener.endCall(id)
        }
    }

    deinit { stop.finish() }

    func next() async throws(StoreError) -> WatchItem? {
        do {
            while unread.isEmpty {
                guard let batch = try await batches.next() else { return nil }
                queue.release(batch)
                unread = batch.items[...]
            }
        } catch {
            throw StoreError(.unavailable, "the watch was interrupted: \(error)")
        }
        return unread.popFirst()
    }

    private static func deliver(_ admitted: AdmittedWatch, _ target: WatchTarget, to queue: WatchQueue) async {
        var positionReporter = WatchPositionReporter(
            admitted.makeIDEncoder(for: LocalConnection.hostGrant), heartbeatInterval: target.heartbeat ?? .seconds(1))
        var failure: (any Error)?
        do {
            try await admitted.run { watchReport in
                var items = watchReport.changes.indices.map { item(watchReport, $0, values: target.includesValues) }
                var bytes = watchReport.changes.reduce(0) { $0 + $1.key.bytes.count + ($1.record.value?.count ?? 0) }
                if let positionEvent = positionReporter.positionEvent(after: watchReport) {
                    items.append(
                        positionEvent.isReset
                            ? .reset(position: positionEvent.id)
                            : .heartbeat(position: positionEvent.id, isBehind: positionEvent.isBehind))
                    bytes += positionEvent.id?.utf8.count ?? 0
                }
                if !items.isEmpty { await queue.add(items, dataBytes: bytes) }
            }
        } catch {
            failure = error
        }
        if let positionEvent = positionReporter.finalPositionEvent() {
            await queue.add([.heartbeat(position: positionEvent.id, isBehind: true)], dataBytes: 0)
        }
        queue.finish(throwing: failure)
    }

    private static func item(_ watchReport: WatchReport, _ index: Int, values: Bool) -> WatchItem {
        let (key, record) = (watchReport.changes[index].key, watchReport.changes[index].record)
        let change = Change(
            kind: !record.isTombstone ? .put : record.expiresAt == 0 ? .delete : .expire, key: key.description,
            value: values ? record.value : nil, version: record.version,
            expiresAt: record.expiresAt == 0 ? nil : record.expiresAt,
            transaction: watchReport.changes[index].transaction?.description,
            isLast: watchReport.endsTransaction(at: index))
        return .change(change.kind) { change }
    }
}
