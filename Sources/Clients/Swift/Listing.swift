extension StoreClient {
    /// All keys that begin with `prefix`, in the order of their bytes.
    ///
    /// Each page of up to 1000 keys is requested when it is reached. A page shows chosen values only, but the pages are
    /// not one snapshot: concurrent changes may be included or not. Keys are never left out silently: when a partition
    /// does not answer in time, the listing throws `StoreError` of the kind `unavailable`.
    /// - Parameters:
    ///   - prefix: empty for all keys.
    ///   - delimiter: groups keys that contain it after the prefix, as folders do: `keys("a/", delimiter: "/")` gives
    ///     `a/b` and `a/c/`.
    public func keys(_ prefix: String = "", delimiter: String? = nil) -> Listing<String> {
        Listing(connection, ListingRequest(prefix: prefix, delimiter: delimiter, values: false)) { page in
            let names = page.keys + page.prefixes
            return page.prefixes.isEmpty ? names : names.sorted { $0.utf8.lexicographicallyPrecedes($1.utf8) }
        }
    }

    /// As `keys`, with values and versions. A page holds up to 4 MiB of values.
    public func entries(_ prefix: String = "") -> Listing<Entry> {
        Listing(connection, ListingRequest(prefix: prefix, delimiter: nil, values: true)) { $0.entries }
    }
}

/// The result of a listing, page by page. Each iteration sends new requests.
public struct Listing<Element: Sendable>: AsyncSequence, Sendable {
    public typealias Failure = StoreError

    private let connection: any StoreConnection
    private let request: ListingRequest
    private let read: @Sendable (ListingPage) -> [Element]

    init(
        _ connection: any StoreConnection, _ request: ListingRequest,
        _ read: @escaping @Sendable (ListingPage) -> [Element]
    ) {
        (self.connection, self.request, self.read) = (connection, request, read)
    }

    public func makeAsyncIterator() -> AsyncIterator { AsyncIterator(listing: self) }

    public struct AsyncIterator: AsyncIteratorProtocol {
        let listing: Listing
        private var page: ArraySlice<Element> = []
        /// `nil` after the last page.
        private var cursor: String? = ""

        init(listing: Listing) { self.listing = listing }

        public mutating func next() async throws(StoreError) -> Element? {
            while page.isEmpty, let last = cursor {
                let next = try await listing.connection.page(of: listing.request, after: last)
                (page, cursor) = (listing.read(next)[...], next.cursor)
            }
            return page.popFirst()
        }
    }
}

package struct ListingRequest: Sendable {
    package static let pageSize = 1_000

    package let prefix: String
    package let delimiter: String?
    package let values: Bool
}

package struct ListingPage: Sendable {
    let keys: [String]
    /// Empty unless the request includes values.
    let entries: [Entry]
    let prefixes: [String]
    /// `nil` for the last page.
    let cursor: String?

    /// - Parameter missingPartitions: the number of partitions that did not respond.
    /// - Throws: `unavailable` if there are any, because a listing never omits keys silently.
    package init(
        keys: [String], entries: [Entry], prefixes: [String], cursor: String?, missingPartitions: Int
    ) throws(StoreError) {
        guard missingPartitions == 0 else {
            throw StoreError(
                .unavailable, "the listing is incomplete (unavailable partitions: \(missingPartitions))",
                code: "no_partition")
        }
        (self.keys, self.entries, self.prefixes, self.cursor) = (keys, entries, prefixes, cursor)
    }
}
