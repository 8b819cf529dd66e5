internal import FoundationEssentials
internal import KVDocuments
internal import KVProtocols

extension HTTPConnection {
    func watch(
        _ target: WatchTarget, after position: String?, _ retryBudget: RetryBudget
    ) async throws(StoreError) -> any WatchSource {
        let heartbeat = try target.heartbeat.map(Arguments.heartbeatSeconds)
        let server = try await selectServer(nil, requiresRecentResponse: true, retryBudget)
        let address = server.address
        var query =
            [(target.isExactKey ? "key" : "prefix", target.keyOrPrefix)]
            + (target.includesValues ? [] : [("values", "false")])
        if let heartbeat { query.append(("heartbeat", String(heartbeat))) }
        let response: Transport.EventResponse
        do throws(TransportFailure) {
            response = try await transport.events(
                Request(.get, "/watch", query, sendsTimeout: false).pathAndQuery(timeout: retryBudget.remaining),
                from: address,
                headers: server.headers, after: position, heartbeatSeconds: heartbeat, reportsLag: target.isForView,
                within: retryBudget.attemptTimeout(isWrite: false, reservesFailoverTime: server.reservesFailoverTime))
        } catch {
            let failure = StoreError(error, from: address, isWrite: false)
            recordServerFailure(failure, at: address)
            throw failure
        }
        switch response {
        case .events(let events): return HTTPWatchSource(events: events)
        case .response(let response):
            let reply = Reply(response: response, address: address, isWrite: false)
            let error = response.status >= 400 ? reply.failure() : reply.notFromKVServerError()
            if target.isForView, error.code != Reply.unknownPositionCode {
                routing.update { $0.recordFailure(address, error, .now) }
            } else {
                recordServerFailure(error, at: address)
            }
            throw error
        }
    }
}

package struct HTTPWatchSource: WatchSource {
    private var events: EventStream

    package init(events: EventStream) { self.events = events }

    package mutating func next() async throws(StoreError) -> WatchItem? {
        do throws(TransportFailure) {
            guard let event = try await events.next() else { return nil }
            if let kind = Change.Kind(rawValue: event.name) { return .change(kind, json: event.data) { Change(event) } }
            if event.name == "reset" { return .reset(position: event.id) }
            return .heartbeat(position: event.id, isBehind: event.data.contains(#""behind":true"#.utf8))
        } catch {
            throw StoreError(
                error.isTransient || error.isCancelled ? .unavailable : .notThisStore,
                "the watch was interrupted: \(error.reason)")
        }
    }
}

extension Change {
    /// `nil` if the event is not in the store's format.
    package init?(_ event: EventParser.Event) {
        guard let kind = Kind(rawValue: event.name) else { return nil }
        let document: EntryDocument
        var isLastInTransaction = true
        do {
            document = try JSONDecoder().decode(EntryDocument.self, from: Data(event.data))
            if document.transaction != nil {
                isLastInTransaction =
                    try JSONDecoder().decode(TransactionEndMarker.self, from: Data(event.data)).last ?? false
            }
        } catch { return nil }
        guard let version = Version(document.version), document.value == nil || document.bytes != nil else {
            return nil
        }
        self.init(
            kind: kind, key: document.key, value: document.bytes, version: version, expiresAt: document.expiresAt,
            transaction: document.transaction, isLast: isLastInTransaction)
    }

    private struct TransactionEndMarker: Decodable { var last: Bool? }
}
