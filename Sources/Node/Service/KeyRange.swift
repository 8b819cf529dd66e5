internal import KVNode
internal import KVOperations
internal import KVProtocols

/// The keys from `start` up to, but not including, `end`, in byte order.
///
/// The service applies the range to the pages of keys that the node returns, because a
/// `NodeService` may ignore `ListTrimming.end`.
package struct KeyRange: Sendable {
    package static let all = KeyRange(keyBeforeStart: nil, end: nil)

    /// The greatest possible key below the range's start, because a scan begins after a given key. `nil` if the range
    /// has no lower bound.
    private let keyBeforeStart: Key?
    private let end: Key?

    private init(keyBeforeStart: Key?, end: Key?) {
        self.keyBeforeStart = keyBeforeStart
        self.end = end
    }

    /// Creates a range from its bounds. An empty bound means unbounded.
    /// - Throws: `badParameter` if a non-empty bound is not a valid key.
    package init(start: [UInt8], end: [UInt8]) throws(ServiceError) {
        func bound(_ bytes: [UInt8], _ name: String) throws(ServiceError) -> Key? {
            do { return bytes.isEmpty ? nil : try Key(validating: bytes) } catch {
                throw ServiceError(.badParameter, "the \(name) of the range is invalid: \(error)")
            }
        }
        self.init(keyBeforeStart: try bound(start, "start")?.predecessor, end: try bound(end, "end"))
    }

    func contains(_ key: Key) -> Bool {
        (keyBeforeStart.map { key > $0 } ?? true) && (end.map { key < $0 } ?? true)
    }

    /// Requests a page of keys from the node, and restricts it to the range.
    func page(for request: ListRequest, from node: any NodeService) async -> ListReply {
        var request: ListRequest = request
        if let keyBeforeStart { request.after = max(request.after ?? keyBeforeStart, keyBeforeStart) }
        request.trimming.end = end
        var page: ListReply = await node.list(request)
        guard let end else { return page }
        page.entries.removeAll { $0.key >= end }
        if let pageEnd = page.resumeAfter, pageEnd >= end { page.resumeAfter = nil }
        return page
    }
}
