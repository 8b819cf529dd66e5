import AsyncAlgorithms
import KVClient
import KVHTTP
import KVNode
import KVNodeHTTP
import KVOperations
import KVProtocols
import KVService

extension LocalConnection {
    func watch(
        _ target: WatchTarget, after position: String?, _ attempts: Attempts
    ) async throws(StoreError) -> any WatchSource {
        let after: WatchCursor?
        do { after = try WatchPositions.cursor(position) } catch { throw StoreError(error, isWrite: false) }
        let request =
            target.isKey
            ? WatchRequest(key: try Arguments.key(target.text), values: target.values, after: after)
            : WatchRequest(prefix: Array(target.text.utf8), values: target.values, after: after)
        let listener = try frontEnd.openListener(isWrite: false)
        let admitted = try await listener.perform(
            isWrite: false, within: attempts.share(isWrite: false, leavesTime: false)
        ) { service throws(ServiceError) in
            try await service.watch(request, as: Self.grant) { true }
        }
        return try LocalWatch(admitted, values: target.values, on: listener)
    }
}

/// One stream of a watch. A task receives the node's reports, and waits until the reader has taken each one, so a slow
/// reader costs no memory here. As over HTTP, a reader that falls too far behind gets a reset.
private final class LocalWatch: WatchSource {
    private typealias Channel = AsyncThrowingChannel<[WatchItem], any Error>

    private var reports: Channel.Iterator
    private var items: ArraySlice<WatchItem> = []
    private let stop: AsyncStream<Never>.Continuation

    init(_ admitted: AdmittedWatch, values: Bool, on listener: LocalListener) throws(StoreError) {
        let (channel, (stopped, stop)) = (Channel(), AsyncStream<Never>.makeStream())
        (reports, self.stop) = (channel.makeAsyncIterator(), stop)
        let id = try listener.begin(isWrite: false, deadline: nil) { stop.finish() }
        Task {
            await withTaskGroup(of: Void.self) { group in
                group.addTask { for await _ in stopped {} }
                group.addTask { await LocalWatch.deliver(admitted, values: values, to: channel) }
                await group.next()
                group.cancelAll()
            }
            listener.end(id)
        }
    }

    deinit { stop.finish() }

    func next() async throws(StoreError) -> WatchItem? {
        do {
            while items.isEmpty {
                guard let report = try await reports.next() else { return nil }
                items = report[...]
            }
        } catch {
            throw StoreError(.unavailable, "the watch was interrupted: \(error)")
        }
        return items.popFirst()
    }

    private static func deliver(_ admitted: AdmittedWatch, values: Bool, to channel: Channel) async {
        var positions = WatchPositions(admitted.makeIDs(for: LocalConnection.grant))
        do {
            try await admitted.run { news in
                var items = news.changes.indices.map { item(news, $0, values: values) }
                if let mark = positions.mark(after: news) {
                    items.append(mark.isReset ? .reset(position: mark.id) : .heartbeat(position: mark.id))
                }
                if !items.isEmpty { await channel.send(items) }
            }
            // A cancelled send may have dropped changes, and the position must not skip them.
            if !Task.isCancelled, let mark = positions.lastMark() {
                await channel.send([.heartbeat(position: mark.id)])
            }
            channel.finish()
        } catch {
            channel.fail(error)
        }
    }

    private static func item(_ news: WatchNews, _ index: Int, values: Bool) -> WatchItem {
        let (key, record) = (news.changes[index].key, news.changes[index].record)
        let change = Change(
            kind: !record.isTombstone ? .put : record.expiresAt == 0 ? .delete : .expire, key: key.description,
            value: values ? record.value : nil, version: record.version,
            expiresAt: record.expiresAt == 0 ? nil : record.expiresAt,
            transaction: news.changes[index].transaction?.description, isLast: news.endsTransaction(at: index))
        return .change(change.kind) { change }
    }
}
