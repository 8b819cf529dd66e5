internal import HTTPTypes
internal import HummingbirdCore
internal import KVHTTP
internal import KVLimits
internal import KVNode
internal import KVProtocols
internal import KVSecurity
internal import KVService
internal import NIOCore

/// `GET /keys`: a page of keys in ascending byte order, optionally grouped by their prefix up to a delimiter.
struct KeysEndpoint {
    static let defaultLimit = 100
    static var badCursor: Problem {
        .badRequest("bad_cursor", "the cursor is invalid; use next_cursor from the previous page")
    }

    let service: KeyService
    let waitingReads: WaitingReads

    func respond(_ request: RequestContext) async throws -> Response {
        try request.requireMethod(.get, .head, .delete)
        if request.method == .delete { return try await PrefixEndpoint(service: service).delete(request) }
        if let wait = try WaitParameter(request) {
            return try await waitingReads.respond(request, wait, for: subject(of: request, wait))
        }
        let (_, hash, response) = try await page(parse(request.query), as: request.grant, lease: request.responseLease)
        let isKnown: Bool = Observation.tags(in: request.headers[.ifNoneMatch]).contains(Observation.tag(of: hash)[...])
        return (isKnown ? response.notModified : response).response
    }

    private func subject(of request: RequestContext, _ wait: WaitParameter) throws(Problem) -> WaitGroup.Subject {
        let query: ListingQuery = try parse(wait.otherParameters)
        guard !query.isLocal else { throw .cannotWait(with: "consistency=local") }
        guard !query.acceptsPartial else { throw .cannotWait(with: "partial=true") }
        return WaitGroup.Subject(
            watch: WatchRequest(prefix: query.prefix, values: false, after: nil), covers: { query.reaches($0) },
            read: { [grant = request.grant] () throws(Problem) in
                let lease = MemoryLease(service.responseBudget, readOnlyTokenName: grant.readOnlyTokenName)
                let (listing, hash, response) = try await page(query, as: grant, lease: lease)
                var observation = Observation(listing, hash: hash, response: response)
                observation.response?.lease = lease
                return observation
            })
    }

    private func page(_ query: ListingQuery, as grant: Grant, lease: MemoryLease) async throws(Problem)
        -> (listing: Listing, hash: UInt64, response: PreparedResponse)
    {
        let listing: Listing
        do { listing = try await service.list(query, as: grant, lease: lease) } catch { throw Problem(error) }
        let bytes = listing.entries.reduce(0) { $0 + ($1.record.value?.count ?? 0) }
        let (body, hash) = await WorkOffloading.run(bytes: bytes) {
            (listing.body(query.includesValues), listing.hash(query.includesValues))
        }
        let tag = HTTPField(name: .eTag, value: "W/\"\(Observation.tag(of: hash))\"")
        return (listing, hash, PreparedResponse(.ok, contentType: .json, fields: [tag, .noStore], body: body))
    }

    private func parse(_ text: Substring?) throws(Problem) -> ListingQuery {
        let query = try QueryParameters(
            text,
            allowed: [
                "prefix", "start", "end", "delimiter", "limit", "cursor", "values", "preview", "node", "consistency",
                "match", "partial", "wait",
            ])
        try query.rejectWait()
        let preview = try query.integer("preview", in: ServiceLimits.previewLengthRange)
        let includesValues = try query.boolean("values") ?? (preview != nil)
        var listingQuery = ListingQuery(
            prefix: query.bytes("prefix") ?? [], delimiter: query.bytes("delimiter"),
            limit: try query.integer("limit", in: ServiceLimits.pageSizeRange) ?? KeysEndpoint.defaultLimit,
            after: try Self.key(ofCursor: query.bytes("cursor") ?? []), includesValues: includesValues,
            previewBytes: preview,
            isLocal: try query.parseIsLocalRead(service), range: try Self.range(query))
        listingQuery.pattern = try Self.pattern(query)
        listingQuery.acceptsPartial = try query.boolean("partial") ?? false
        return listingQuery
    }

    private static func pattern(_ query: QueryParameters) throws(Problem) -> KeyPattern? {
        guard let text = query.bytes("match"), !text.isEmpty else { return nil }
        guard let pattern = KeyPattern(text) else {
            throw .badRequest("bad_parameter", "match must be UTF-8 of at most \(Key.maximumLength) bytes")
        }
        return pattern
    }

    static func range(_ query: QueryParameters) throws(Problem) -> KeyRange {
        do { return try KeyRange(start: query.bytes("start") ?? [], end: query.bytes("end") ?? []) } catch {
            throw Problem(error)
        }
    }

    /// Decodes a cursor into the key after which to continue; `nil` if it is empty.
    static func key(ofCursor text: [UInt8]) throws(Problem) -> Key? {
        guard !text.isEmpty else { return nil }
        do {
            guard let bytes = Base64.decodeURLSafe(text) else { throw KeyError.notUTF8 }
            return try Key(validating: bytes)
        } catch {
            throw badCursor
        }
    }
}

/// A listing needs a task, but saves the general path's parser and middleware, which cost more than a short page.
extension KeysEndpoint: FastPath {
    var maximumBodyLength: Int { 0 }

    func handles(_ head: RequestHead) -> Bool { head.method == .get && !WaitParameter.isPresent(in: head.query) }

    func respond(
        _ head: RequestHead, body: ByteBuffer, requestID: String, on loop: any EventLoop,
        completion: @escaping @Sendable (PreparedResponse) -> Void
    ) {
        Task(executorPreference: LoopExecutor(loop)) {
            let lease = MemoryLease(service.responseBudget, readOnlyTokenName: head.grant.readOnlyTokenName)
            var response: PreparedResponse
            do throws(Problem) {
                response = try await page(parse(head.query), as: head.grant, lease: lease).response
                try lease.requireTotal(response.body.count)
                response.lease = lease
            } catch {
                response = error.preparedResponse(requestID: requestID)
            }
            response.servedBy = service.name
            completion(response)
        }
    }
}

extension Listing {
    /// The hash for the page's `ETag`. It omits what can change without a write that the client cares about: versions,
    /// expiry times, and the cursor's position, which depends on deleted keys. Nodes of all releases must agree on it.
    fileprivate func hash(_ includesValues: Bool) -> UInt64 {
        var hash = SipHash(key0: UInt64(entries.count), key1: next == nil ? 0 : 1)
        for index in entries.indices {
            hash.absorb(entries[index].key.bytes)
            guard includesValues else { continue }
            hash.absorb(UInt64(truncatingIfNeeded: valueSizes[index]))
            hash.absorb(entries[index].record.value ?? [])
        }
        for group in groups { hash.absorb(group) }
        for partition in unavailablePartitions.sorted() { hash.absorb(UInt64(partition.rawValue)) }
        return hash.finish()
    }

    fileprivate func body(_ includesValues: Bool) -> [UInt8] {
        var json = JSONWriter(capacity: 64 + entries.count * 64)
        json.beginObject()
        json.name("keys")
        json.beginArray()
        for (entry, size) in zip(entries, valueSizes) {
            json.beginObject()
            json.name("key")
            json.string(utf8: entry.key.bytes)
            json.record(entry.record, withValue: includesValues)
            if includesValues {
                json.name("size")
                json.integer(size)
            }
            json.endObject()
        }
        json.endArray()
        json.name("prefixes")
        json.beginArray()
        for prefix in groups { json.string(utf8: prefix) }
        json.endArray()
        json.name("next_cursor")
        if let next {
            json.string(utf8: Base64.encodeURLSafe(next.bytes))
        } else {
            json.null()
        }
        json.name("incomplete")
        json.beginArray()
        for partition in unavailablePartitions.sorted() { json.integer(partition.rawValue) }
        json.endArray()
        if let scannedCount {
            json.name("scanned")
            json.integer(scannedCount)
        }
        json.endObject()
        return json.finishBytes()
    }
}
