/// The response of `GET /count` and `DELETE /keys`.
package struct CountDocument: Decodable, Sendable {
    /// The number of keys in this page. The type is small enough that sums cannot overflow.
    package var count: UInt32
    package var nextCursor: String?

    private enum CodingKeys: String, CodingKey {
        case count
        case nextCursor = "next_cursor"
    }

    package init(from decoder: any Decoder) throws {
        let fields = try decoder.container(keyedBy: CodingKeys.self)
        count = try fields.decode(UInt32.self, forKey: .count)
        // The field must be present even if it is null, so that another service's JSON is not mistaken for a result.
        nextCursor = try fields.decode(String?.self, forKey: .nextCursor)
    }
}

extension StoreClient {
    /// The number of keys that begin with `prefix`. Concurrent changes may or may not be counted.
    ///
    /// Cost: the servers scan the keys. The timeout applies to each request, not to the whole call.
    /// - Throws: the errors of `get`; `unavailable` if any partition is unavailable.
    public func count(prefix: String = "") async throws(StoreError) -> Int {
        try await count(prefix: prefix, start: "")
    }

    /// The number of keys that begin with `prefix`, from `start` up to, but not including, `end`. Otherwise like
    /// `count(prefix:)`. An empty bound means unbounded.
    public func count(prefix: String = "", start: String = "", end: String = "") async throws(StoreError) -> Int {
        var total = 0
        try await connection.countOrDelete(
            KeySelection(prefix: prefix, start: start, end: end), deletes: false, total: &total)
        return total
    }

    /// Durably deletes the keys that begin with `prefix`, and returns their number.
    ///
    /// The keys are not deleted atomically, and keys that are written during the call may remain. The timeout applies
    /// to each request, not to the whole call.
    /// - Parameters:
    ///   - prefix: the start of the keys to delete.
    ///   - all: allows an empty prefix, which deletes every key.
    /// - Throws: `outcomeUnknown` if some keys may have been deleted; call it again to delete the rest. Otherwise the
    ///   errors of `put`.
    @discardableResult public func delete(prefix: String, all: Bool = false) async throws(StoreError) -> Int {
        guard all || !prefix.isEmpty else {
            throw StoreError(.invalid, "the prefix is empty; to delete every key, pass all: true")
        }
        var total = 0
        do {
            try await connection.countOrDelete(KeySelection(prefix: prefix), deletes: true, total: &total)
        } catch {
            guard total > 0 else { throw error }
            throw StoreError(
                .outcomeUnknown, "the delete is incomplete (keys deleted: at least \(total)): \(error.message)",
                code: error.code)
        }
        return total
    }
}
